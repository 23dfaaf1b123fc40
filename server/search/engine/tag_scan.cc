#include "server/search/engine/tag_scan.h"

namespace tessera::search {

bool TagScan::Step(const Index& index, const Pause& pause) {
  Pacer pacer(pause, 64);
  bool paused = false;
  index.dictionary().ForEach(TagTerm(field_, ""), next_tag_, [&](std::string_view tag, TermId term) {
    index.dictionary().Documents(term).VisitFrom(tag == next_tag_ ? next_document_ : 0, [&](DocId id) {
      paused = pacer.ShouldPause();
      if (paused) {
        next_tag_ = tag;
        next_document_ = id;
        return false;
      }
      const DocumentRecord& record = index.record(id);
      if (!record.current() || (accepts_ && !accepts_(record.key))) return true;
      if (budget_.Take(2 * sizeof(std::string) + tag.size())) tags_.emplace_back(tag);
      return false;
    });
    return !paused;
  });
  return !paused;
}

}  // namespace tessera::search
