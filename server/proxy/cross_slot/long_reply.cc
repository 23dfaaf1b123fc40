#include "server/proxy/cross_slot/long_reply.h"

#include <utility>

namespace tessera::proxy::cross_slot {
namespace {

constexpr size_t kReplySliceBytes = 256 << 10;
// With this much unread output, it pays to free the written part of each piece.
constexpr size_t kSlowReaderBytes = 8 << 20;

}  // namespace

bool LongReply::Suits(const Command& command) {
  if (!command.runs_pieces() || command.merge != nullptr) return false;
  size_t bytes = 0;
  for (const Piece& piece : command.pieces) {
    if (!piece.reply.starts_with('*')) return false;
    bytes += piece.reply.size();
  }
  return bytes > kReplySliceBytes;
}

LongReply::LongReply(Command& command) : command_(command) {
  positions_.reserve(command.pieces.size());
  for (const Piece& piece : command.pieces) positions_.push_back(piece.reply.find('\n') + 1);
}

bool LongReply::WriteSlice(Session& session) {
  const std::vector<uint32_t>& piece_of_key = command_.piece_of_key;
  if (next_key_ == 0) session.reply.Array(std::ssize(piece_of_key));
  const size_t unread_bytes = session.out.size();
  for (; next_key_ < piece_of_key.size() && session.out.size() - unread_bytes < kReplySliceBytes; ++next_key_) {
    std::string& reply = command_.pieces[piece_of_key[next_key_]].reply;
    size_t& position = positions_[piece_of_key[next_key_]];
    const std::string_view rest = std::string_view(reply).substr(position);
    const std::string_view element = rest.substr(0, protocol::ReplyScanner().Scan(rest));
    if (element.empty()) session.reply.Null();
    session.out.Append(element);
    position += element.size();
    const size_t freed_bytes_min = unread_bytes >= kSlowReaderBytes ? reply.size() / 4 : reply.size();
    if (position >= freed_bytes_min) reply.substr(std::exchange(position, 0)).swap(reply);
  }
  return next_key_ == piece_of_key.size();
}

}  // namespace tessera::proxy::cross_slot
