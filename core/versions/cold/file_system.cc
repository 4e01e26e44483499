// RocksDB's file system, with the reads of nowait.h. Its C interface has no such hook.
#include <fcntl.h>
#include <rocksdb/file_system.h>
#include <rocksdb/utilities/object_registry.h>
#include <unistd.h>

#include <cstring>
#include <stdexcept>

#include "core/versions/cold/nowait.h"

namespace
{

using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

class File final : public rocksdb::FSRandomAccessFile
{
  public:
    File(std::string path, int fd) : path_(std::move(path)), fd_(fd) {}

    ~File() override { (void)close(fd_); }

    // The error has RocksDB's own wording, by which cold__error classifies it.
    IOStatus Read(uint64_t offset, size_t size, const IOOptions & /*options*/, rocksdb::Slice *result, char *scratch,
                  IODebugContext * /*debug*/) const override
    {
        const int error = nowait_read(path_.c_str(), fd_, offset, scratch, &size);
        *result = rocksdb::Slice(scratch, error == 0 ? size : 0);
        if (error == 0)
            return IOStatus::OK();
        return IOStatus::IOError("While pread offset " + std::to_string(offset) + ": " + path_, strerror(error));
    }

    IOStatus Prefetch(uint64_t offset, size_t size, const IOOptions & /*options*/, IODebugContext * /*debug*/) override
    {
        (void)readahead(fd_, static_cast<off_t>(offset), size);
        return IOStatus::OK();
    }

    void Hint(AccessPattern pattern) override
    {
        (void)posix_fadvise(fd_, 0, 0, pattern == kRandom ? POSIX_FADV_RANDOM : POSIX_FADV_NORMAL);
    }

  private:
    std::string path_;
    int fd_;
};

class FileSystem final : public rocksdb::FileSystemWrapper
{
  public:
    FileSystem() : FileSystemWrapper(Default()) {}

    const char *Name() const override { return "sluice"; }

    IOStatus NewRandomAccessFile(const std::string &path, const rocksdb::FileOptions &options,
                                 std::unique_ptr<rocksdb::FSRandomAccessFile> *result, IODebugContext *debug) override
    {
        if (!nowait_may_open(path.c_str()))
            return IOStatus::IOError("the table is being opened");
        const int fd = open(path.c_str(), O_RDONLY | O_CLOEXEC);
        if (fd < 0) // RocksDB tells the causes apart
            return target()->NewRandomAccessFile(path, options, result, debug);
        *result = std::make_unique<File>(path, fd);
        return IOStatus::OK();
    }
};

// Like the default environment, it lives as long as the process.
rocksdb::Env *environment(const std::string & /*name*/, std::unique_ptr<rocksdb::Env> * /*owner*/,
                          std::string * /*error*/)
{
    static rocksdb::Env *const shared = rocksdb::NewCompositeEnv(std::make_shared<FileSystem>()).release();
    return shared;
}

} // namespace

rocksdb_options_t *nowait_options_create(void)
{
    static std::once_flag registered;
    std::call_once(registered,
                   [] { rocksdb::ObjectLibrary::Default()->AddFactory<rocksdb::Env>("sluice", environment); });
    rocksdb_options_t *defaults = rocksdb_options_create(), *options = rocksdb_options_create();
    char *failure = nullptr;
    // Without the second option, the last iterator over a compacted file would delete it.
    rocksdb_get_options_from_string(defaults, "env=sluice;avoid_unnecessary_blocking_io=true", options, &failure);
    if (failure != nullptr)
        throw std::logic_error(failure); // ends the process, like a failed assertion
    rocksdb_options_destroy(defaults);
    return options;
}
