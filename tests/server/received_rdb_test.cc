#include "server/replication/received_rdb.h"

#include <gtest/gtest.h>

#include <string>
#include <string_view>

#include "persistence/rdb/rdb_writer.h"
#include "server/net/event_loop.h"
#include "server/threads/disk_thread.h"
#include "tests/support/memory_file_system.h"

namespace tessera {
namespace {

std::string Image(uint32_t database, int stream_database = 0) {
  std::string out;
  persistence::RdbWriter writer(&out, {});
  writer.Header({.replication_id = std::string(40, 'a'), .replication_database = stream_database});
  writer.Database(database, 1, 0);
  writer.String({.key = "k"}, std::string(3000, 'v'));
  writer.End();
  return out;
}

class ReceivedRdbTest : public ::testing::Test {
 protected:
  // Feeds `bytes` after `head` in pieces, and returns the first error.
  std::string Receive(std::string_view head, std::string_view bytes, size_t piece = 100) {
    const std::string error = ReceiveAndDrop(head, bytes, piece);
    disk.Drain();
    return error;
  }
  std::string ReceiveAndDrop(std::string_view head, std::string_view bytes, size_t piece) {
    ReceivedRdb image(disk, files, {.path = "temp.rdb", .databases = 16});
    if (!image.Begin(head)) return image.error();
    std::string input;
    taken = 0;
    while (!image.complete() && !bytes.empty()) {
      input.append(bytes.substr(0, piece));
      bytes.remove_prefix(std::min(piece, bytes.size()));
      const size_t used = image.Receive(input);
      if (!image.error().empty()) return image.error();
      input.erase(0, used);
      taken += used;
    }
    loop.RunUntil([&] { return image.CheckFile() == ReceivedRdb::FileState::kWritten; });
    complete = image.complete();
    unreadable = image.unreadable();
    EXPECT_EQ(files.Contents("temp.rdb").size(), image.bytes());
    rest = input + std::string(bytes);
    return {};
  }

  persistence::MemoryFileSystem files;
  EventLoop loop;
  DiskThread disk{loop};
  size_t taken = 0;
  bool complete = false, unreadable = false;
  std::string rest;
};

TEST_F(ReceivedRdbTest, EndsWhereItsLengthOrItsMarkSays) {
  const std::string image = Image(0), mark(40, 'm');
  for (size_t piece : {size_t{1}, size_t{39}, size_t{4000}}) {
    EXPECT_EQ(Receive("$" + std::to_string(image.size()), image + "*1\r\n", piece), "");
    EXPECT_TRUE(complete);
    EXPECT_EQ(rest, "*1\r\n");
    EXPECT_EQ(Receive("$EOF:" + mark, image + mark, piece), "");
    EXPECT_TRUE(complete);
  }
  EXPECT_FALSE(*files.Exists("temp.rdb")) << "nobody took it";
}

TEST_F(ReceivedRdbTest, IsRefusedAsSoonAsItCannotBeLoaded) {
  const std::string image = Image(0), head = "$" + std::to_string(image.size());
  std::string other = image;
  other.replace(5, 4, "0000");
  EXPECT_NE(Receive(head, other).find("Can't handle RDB format version 0"), std::string::npos);
  EXPECT_EQ(taken, 0u) << "at its head";
  other = image;
  other[image.find("\1k") - 1] = 42;
  EXPECT_NE(Receive(head, other).find("type 42 of key \"k\""), std::string::npos);
  other = image;
  other[image.size() - 30] ^= 1;
  EXPECT_NE(Receive(head, other).find("Wrong RDB checksum"), std::string::npos);
  EXPECT_NE(Receive("$100", image), "") << "cut short";
  EXPECT_NE(Receive(head, Image(20)).find("database 20 does not exist here"), std::string::npos);
  EXPECT_NE(Receive(head, Image(0, 20)).find("database 20 does not exist here"), std::string::npos);
  EXPECT_NE(Receive("-ERR no", "").find("aborted replication with an error: ERR no"), std::string::npos);
  EXPECT_NE(Receive("hello", "").find("the first byte is not '$'"), std::string::npos);
}

}  // namespace
}  // namespace tessera
