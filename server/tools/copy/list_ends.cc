#include "server/tools/copy/list_ends.h"

#include <algorithm>

namespace tessera::tools {
namespace {

struct ListEndCommand {
  std::string_view name;
  bool at_head, pushes;
};
constexpr ListEndCommand kListEndCommands[] = {
    {"LPUSH", true, true}, {"RPUSH", false, true}, {"LPOP", true, false}, {"RPOP", false, false}};

}  // namespace

std::optional<std::string> ListEnds::ElementAt(const KeyUse& list, bool at_head, const TargetReader& read) {
  End& end = ends_[{list.Name(), at_head}];
  if (end.elements.empty()) Fill(end, list, at_head, read);
  if (end.elements.empty()) return std::nullopt;
  return end.elements.front();
}

// The count doubles each time, so about half of the elements that it reads are used.
void ListEnds::Fill(End& end, const KeyUse& list, bool at_head, const TargetReader& read) {
  constexpr size_t kEmptyEndBytes = 1024;
  const auto count = static_cast<int64_t>(end.next_count);
  protocol::Reply reply = read(
      list.db, {"LRANGE", list.key, std::to_string(at_head ? 0 : -count), std::to_string(at_head ? count - 1 : -1)});
  size_t read_bytes = 0;
  for (protocol::Reply& element : reply.elements) {
    read_bytes += sizeof(std::string) + element.text.size();
    end.elements.insert(at_head ? end.elements.end() : end.elements.begin(), std::move(element.text));
  }
  end.is_whole_list = end.elements.size() < end.next_count;
  if (read_bytes < kFullBatchBytes && !end.is_whole_list) end.next_count *= 2;
  bytes_ += kEmptyEndBytes + list.key.size() + read_bytes;
}

void ListEnds::OnWrite(const KeyUse& key, std::span<const std::string_view> words) {
  for (const bool at_head : {false, true})
    if (const auto end = ends_.find({key.Name(), at_head}); end != ends_.end() && !Update(end->second, at_head, words))
      ends_.erase(end);
}

// Returns false if the effect of the command is unknown.
bool ListEnds::Update(End& end, bool at_head, std::span<const std::string_view> words) {
  const auto* rule = std::ranges::find_if(
      kListEndCommands, [&](const ListEndCommand& one) { return protocol::EqualsIgnoreCase(words[0], one.name); });
  if (rule == std::end(kListEndCommands)) return false;
  const bool is_at_this_end = rule->at_head == at_head;
  if (!rule->pushes) {
    if (words.size() != 2 || end.elements.empty()) return false;
    // A pop at the other end may have taken the innermost element.
    is_at_this_end ? end.elements.pop_front() : end.elements.pop_back();
  } else if (is_at_this_end || end.is_whole_list) {
    for (const std::string_view element : words.subspan(2)) {
      end.elements.emplace(is_at_this_end ? end.elements.begin() : end.elements.end(), element);
      bytes_ += sizeof(std::string) + element.size();
    }
  }
  return true;
}

}  // namespace tessera::tools
