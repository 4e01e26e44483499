#include "core/versions/verify/table.h"

#include <cstring>
#include <functional>
#include <rocksdb/file_system.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/table.h>

namespace
{

constexpr size_t read_bytes = size_t{128} << 10;
constexpr double any_bloom_bits = 10; // a reader takes them from the file

using Gate = std::function<bool(uint64_t)>;

class PacedFile : public rocksdb::FSRandomAccessFileOwnerWrapper
{
  public:
    PacedFile(std::unique_ptr<FSRandomAccessFile> file, Gate gate)
        : FSRandomAccessFileOwnerWrapper(std::move(file)), gate_(std::move(gate))
    {
    }

    rocksdb::IOStatus Read(uint64_t offset, size_t size, const rocksdb::IOOptions &options, rocksdb::Slice *result,
                           char *scratch, rocksdb::IODebugContext *debug) const override
    {
        return gate_(size) ? target()->Read(offset, size, options, result, scratch, debug)
                           : rocksdb::IOStatus::Aborted();
    }

  private:
    Gate gate_;
};

class PacedFiles : public rocksdb::FileSystemWrapper
{
  public:
    explicit PacedFiles(Gate gate) : FileSystemWrapper(FileSystem::Default()), gate_(std::move(gate)) {}

    const char *Name() const override { return "sluice.scrub"; }

    rocksdb::IOStatus NewRandomAccessFile(const std::string &path, const rocksdb::FileOptions &options,
                                          std::unique_ptr<rocksdb::FSRandomAccessFile> *out,
                                          rocksdb::IODebugContext *debug) override
    {
        rocksdb::IOStatus status = target()->NewRandomAccessFile(path, options, out, debug);
        if (status.ok())
            *out = std::make_unique<PacedFile>(std::move(*out), gate_);
        return status;
    }

  private:
    Gate gate_;
};

rocksdb::Status verify(const char *path, rocksdb::Env *env, bool direct)
{
    rocksdb::BlockBasedTableOptions table; // with a small cache of its own
    table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(any_bloom_bits));
    rocksdb::Options options;
    options.env = env;
    options.use_direct_reads = direct;
    options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
    rocksdb::ReadOptions reading;
    reading.readahead_size = read_bytes;
    rocksdb::SstFileReader reader(options);
    const rocksdb::Status status = reader.Open(path);
    return status.ok() ? reader.VerifyChecksum(reading) : status;
}

} // namespace

char *table_verify(const char *path, bool (*proceed)(void *arg, uint64_t bytes), void *arg)
{
    const std::unique_ptr<rocksdb::Env> env =
        rocksdb::NewCompositeEnv(std::make_shared<PacedFiles>([=](uint64_t bytes) { return proceed(arg, bytes); }));
    rocksdb::Status status = verify(path, env.get(), true);
    if (status.ToString().find(strerror(EINVAL)) != std::string::npos) // the file system has no direct reads
        status = verify(path, env.get(), false);
    return status.ok() ? nullptr : strdup(status.ToString().c_str());
}
