// A Zstandard dictionary, and the frames that are made with it. One thread at a time.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

namespace tessera::store {

class Dictionary {
 public:
  // `content` is a trained dictionary, any sample text, or empty.
  explicit Dictionary(std::string content);
  ~Dictionary();

  const std::string& content() const { return content_; }
  size_t MemoryBytes() const;

  void AppendFrame(std::string_view plain, std::string& out);
  // Frees what only AppendFrame needs.
  void StopCompressing();
  // The frame must come from AppendFrame.
  std::string Expand(std::string_view frame);

 private:
  struct Contexts;

  const std::string content_;
  const std::unique_ptr<Contexts> contexts_;
};

}  // namespace tessera::store
