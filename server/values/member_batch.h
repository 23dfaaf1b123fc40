// Collects the first members of a large set or sorted set that is being loaded. Sorting them once and building the
// tree leaf by leaf is faster than adding them one by one.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "server/store/set_object.h"
#include "server/store/sorted_set_object.h"

namespace tessera {

class MemberBatch {
 public:
  explicit MemberBatch(uint64_t expected);

  // Returns false if the batch has no space for the member.
  bool Add(std::string_view member, double score = 0);
  // These fill an empty value, which then has the large form. They return false and leave it empty if a member may
  // occur twice.
  bool Fill(store::Set& set) const;
  bool Fill(store::SortedSet& set);

  // Calls visit(member, score) in the order of Add.
  template <typename Visit>
  void ForEach(Visit visit) const {
    store::IntScratch scratch;
    for (const Member& member : members_) visit(store::Unpack(At(member.offset)).Text(scratch), member.score);
  }

 private:
  struct Member {
    double score;
    size_t offset;  // in `packed_`
  };
  struct Hashed {
    uint64_t hash;
    size_t offset;
  };

  const uint8_t* At(size_t offset) const { return reinterpret_cast<const uint8_t*>(packed_.view().data()) + offset; }
  // The result is empty if two hashes are equal.
  std::vector<Hashed> SortedByHash(const store::ElementTree& tree) const;

  std::vector<Member> members_;
  store::PackBuffer packed_;
};

}  // namespace tessera
