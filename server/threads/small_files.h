// The workers for a server's small files. Owned by Parts; loop thread.
#pragma once

#include <cstdint>

#include "server/threads/file_worker.h"

namespace tessera {

struct SmallFiles {
  SmallFiles(EventLoop& loop, const int64_t& timeout_ms)
      : configuration(loop, timeout_ms),
        users(loop, timeout_ms),
        shared_settings(loop, timeout_ms),
        shape(loop, timeout_ms),
        certificates(loop, timeout_ms),
        passwords(loop, timeout_ms),
        pid(loop, timeout_ms) {}

  // Before the process exits. A hung disk delays that only briefly.
  void FinishWrites() {
    constexpr int64_t kExitTimeoutMs = 5000;
    for (FileWorker* file : {&configuration, &users, &shared_settings, &shape, &pid})
      if (file->is_busy()) static_cast<void>(file->Block(kExitTimeoutMs, [] {}));
  }

  FileWorker configuration, users, shared_settings, shape, certificates, passwords, pid;
};

}  // namespace tessera
