// RocksDB's file system, with the reads of nowait.h and a log that survives a full disk. Its C interface has no such
// hooks.
#include <fcntl.h>
#include <rocksdb/file_system.h>
#include <rocksdb/utilities/object_registry.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>
#include <ctime>
#include <mutex>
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

// The file LOG. A line that cannot be written is dropped. RocksDB's own loggers fail an assertion after a failed write
// or rotation, and Debian's build has assertions.
class InfoLog final : public rocksdb::Logger
{
  public:
    explicit InfoLog(std::string path) : path_(std::move(path)) {}

    // The headers repeat the file OPTIONS.
    void LogHeader(const char * /*format*/, va_list /*arguments*/) override {}

    using Logger::Logv;
    void Logv(const char *format, va_list arguments) override
    {
        char line[kLineBytes];
        const time_t now = time(nullptr);
        tm parts = {};
        size_t size = strftime(line, sizeof(line), "%FT%TZ ", gmtime_r(&now, &parts));
        const int length = vsnprintf(line + size, sizeof(line) - size, format, arguments);
        size = std::min(size + static_cast<size_t>(std::max(length, 0)), sizeof(line) - 1);
        line[size++] = '\n';

        const std::lock_guard<std::mutex> lock(mutex_);
        const int fd = open(path_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
        if (fd < 0)
            return;
        if (write(fd, line, size) > 0 && lseek(fd, 0, SEEK_CUR) >= kFileBytes)
            (void)rename(path_.c_str(), (path_ + ".old").c_str());
        (void)close(fd);
    }

  protected:
    rocksdb::Status CloseImpl() override { return rocksdb::Status::OK(); }

  private:
    static constexpr size_t kLineBytes = 4096;
    static constexpr off_t kFileBytes = 1 << 20;
    std::string path_;
    std::mutex mutex_;
};

class FileSystem final : public rocksdb::FileSystemWrapper
{
  public:
    FileSystem() : FileSystemWrapper(Default()) {}

    const char *Name() const override { return "sluice"; }

    IOStatus NewLogger(const std::string &path, const IOOptions & /*options*/, std::shared_ptr<rocksdb::Logger> *result,
                       IODebugContext * /*debug*/) override
    {
        *result = std::make_shared<InfoLog>(path);
        return IOStatus::OK();
    }

    // InfoLog rotates itself. RocksDB would leave another old log at each attempt to open a full disk.
    IOStatus RenameFile(const std::string &from, const std::string &to, const IOOptions &options,
                        IODebugContext *debug) override
    {
        return strcmp(basename(from.c_str()), "LOG") == 0 ? IOStatus::OK()
                                                          : target()->RenameFile(from, to, options, debug);
    }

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
    // Without the second option, the last iterator over a compacted file would delete it. Without the third, a
    // compaction would reserve 110% of its input on the disk, however little of that it keeps.
    rocksdb_get_options_from_string(defaults, "env=sluice;avoid_unnecessary_blocking_io=true;allow_fallocate=false",
                                    options, &failure);
    if (failure != nullptr)
        throw std::logic_error(failure); // ends the process, like a failed assertion
    rocksdb_options_destroy(defaults);
    return options;
}
