// The file objects that LevelEnv gives to LevelDB, each built on a file of the FileSystem.
//
// Writers collect LevelDB's small appends and write them at Flush. A failed write stores its
// failure in the Env. Each file belongs to the LevelDB thread that currently uses it; many threads
// may read random access files.
#pragma once

#include <leveldb/env.h>

#include <memory>
#include <string>

#include "base/file_system.h"
#include "kv/engine/level_env.h"

namespace keel::kv {

[[nodiscard]] std::unique_ptr<leveldb::SequentialFile> NewLevelSequentialFile(
    std::unique_ptr<ReadableFile> file, std::string path);
[[nodiscard]] std::unique_ptr<leveldb::RandomAccessFile> NewLevelRandomAccessFile(
    std::unique_ptr<ReadableFile> file, std::string path);
[[nodiscard]] std::unique_ptr<leveldb::WritableFile> NewLevelLogFile(LevelEnv* env,
                                                                     std::shared_ptr<LogTail> tail);
[[nodiscard]] std::unique_ptr<leveldb::WritableFile> NewLevelManifestFile(LevelEnv* env,
                                                                          SSTableFiles* sstables);
[[nodiscard]] std::unique_ptr<leveldb::WritableFile> NewLevelWritableFile(
    LevelEnv* env, std::unique_ptr<AppendableFile> file);

}  // namespace keel::kv
