/* Opening RocksDB, and its options. */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/base/system/files.h"
#include "core/versions/cold/cold.h"
#include "core/versions/cold/key_filter.h"
#include "core/versions/cold/nowait.h"
#include "core/versions/cold/records.h"
#include "core/versions/packed/span.h"
#include "core/versions/step.h"
#include "core/versions/values/values.h"

#define CACHE_BYTES        (128u << 20)
#define VALUES_PART        8u          /* of the cache */
#define FILTER_PART        8u          /* of its size, beside it */
#define WRITE_BUFFER_BYTES (64u << 20) /* the index thread flushes long before */
#define BLOB_BYTES_MIN     (COLD_TABLE_BYTES_MAX + 1u)
#define INFO_LOG_FILES     2u
#define SORTED_RUNS        6   /* more of them cost reads, fewer cost writes */
#define MERGE_PERCENT      100 /* a run joins a merge while it is at most so much larger than the newer ones together */
#define RUNS_SLOW          40  /* merges are far behind: writes are slowed down to a trickle, … */
#define RUNS_STOP          60  /* … and wait */
#define BUFFERS_MAX        8   /* written, and not yet flushed: the same when there are as many */
#define BLOOM_BITS         10

static _Thread_local uint64_t corrupt_reads;

uint64_t versions_corrupt_reads(void)
{
    return corrupt_reads;
}

bool cold__is_corruption(const char *error)
{
    return strncmp(error, "Corruption", 10) == 0 || strstr(error, "While pread") != NULL;
}

/* What is wrong in a blob file is one value, and written anew when a peer gives it. A table holds many keys to a block,
 * and is read by whatever looks for them, and whole when tables are merged. A sector that the disk can't read is as
 * good as one that it reads wrongly. */
enum sluice_status cold__error(const struct cold *self, const char *what, char *error)
{
    if (nowait_missed()) {
        rocksdb_free(error);
        return SLUICE_AGAIN;
    }
    enum sluice_status status = SLUICE_IO;
    bool table = strstr(error, ".sst") != NULL && self->damaged != NULL, said = false;
    if (cold__is_corruption(error))
        status = SLUICE_CORRUPT;
    else if (strstr(error, "No space left") != NULL || strstr(error, "Disk quota exceeded") != NULL ||
             strncmp(error, "IO error: No space", 18) == 0)
        status = SLUICE_STORAGE_FULL;
    if (status == SLUICE_CORRUPT && table) {
        corrupt_reads++;
        said = atomic_exchange(self->damaged, true); /* it is met again and again */
    }
    log_write(said ? LOG_LEVEL_DEBUG : LOG_LEVEL_ERROR, "store", "%s: %s", what, error);
    rocksdb_free(error);
    return status;
}

/* The indexes' prefix: all but the version, or the object time and it, so that one filter answers "does this key have
 * records at all?". */
static char *prefix_of(void *arg, const char *key, size_t size, size_t *out)
{
    (void)arg;
    *out = size - (key[0] == 'O' ? 16 : 8);
    return (char *)(uintptr_t)key;
}

static unsigned char prefix_has(void *arg, const char *key, size_t size)
{
    (void)arg;
    return (size >= COLD_INDEX_KEY_BYTES_MIN && key[0] == 'I') || (size >= COLD_CLOCK_KEY_BYTES_MIN && key[0] == 'O');
}

static unsigned char prefix_is(void *arg, const char *key, size_t size)
{
    (void)arg;
    (void)key;
    (void)size;
    return 0;
}

static const char *prefix_name(void *arg)
{
    (void)arg;
    return "sluice.key.2";
}

static void prefix_destroy(void *arg)
{
    (void)arg;
}

static void set_table(const struct cold *self, rocksdb_options_t *options)
{
    rocksdb_block_based_table_options_t *table = rocksdb_block_based_options_create();
    rocksdb_block_based_options_set_block_cache(table, self->cache);
    rocksdb_block_based_options_set_cache_index_and_filter_blocks(table, 1);
    rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(table, 1); /* each lookup passes them */
    /* In parts: a table's whole filter grows to megabytes, more than a shard of the cache takes, and would be read anew
     * with each lookup. */
    rocksdb_block_based_options_set_index_type(table, rocksdb_block_based_table_index_type_two_level_index_search);
    rocksdb_block_based_options_set_partition_filters(table, 1);
    rocksdb_block_based_options_set_filter_policy(table, rocksdb_filterpolicy_create_bloom(BLOOM_BITS));
    rocksdb_block_based_options_set_format_version(table, 5);
    rocksdb_options_set_block_based_table_factory(options, table);
    rocksdb_block_based_options_destroy(table);
}

static rocksdb_options_t *make_options(const struct cold *self, uint32_t blob_bytes_min)
{
    rocksdb_options_t *options = nowait_options_create();
    rocksdb_options_set_create_if_missing(options, 1);
    /* A flush and two merges: behind a long one alone small runs pile up, which slow every read down, and in the end
     * hold back the flushes, so that there is much to replay after a crash. */
    rocksdb_options_set_max_background_jobs(options, 3);
    /* Each flush leaves a blob file, and to open one costs two more reads of the disk. */
    rocksdb_options_set_max_open_files(options, (int)files_for_store());
    rocksdb_options_set_keep_log_file_num(options, INFO_LOG_FILES);
    rocksdb_options_set_info_log_level(options, 2); /* warnings */
    rocksdb_options_set_stats_dump_period_sec(options, 0);
    rocksdb_options_set_stats_persist_period_sec(options, 0);
    rocksdb_options_set_bytes_per_sync(options, 1u << 20);
    rocksdb_options_set_write_buffer_size(options, WRITE_BUFFER_BYTES);
    rocksdb_options_set_max_write_buffer_number(options, BUFFERS_MAX);
    rocksdb_options_set_compression(options, rocksdb_lz4_compression);
    /* Entries are written once and never again: in blob files compactions move their keys alone. */
    rocksdb_options_set_enable_blob_files(options, 1);
    rocksdb_options_set_min_blob_size(options, blob_bytes_min);
    rocksdb_options_set_blob_compression_type(options, rocksdb_lz4_compression); /* headers and names at least shrink */
    rocksdb_options_set_blob_file_size(options, COLD_BLOB_FILE_BYTES);
    rocksdb_options_set_blob_cache(options, self->value_cache);
    /* What is left in the tables is small and rewritten by every compaction: size-tiered ones write the least. */
    rocksdb_options_set_compaction_style(options, rocksdb_universal_compaction);
    rocksdb_universal_compaction_options_t *universal = rocksdb_universal_compaction_options_create();
    rocksdb_universal_compaction_options_set_size_ratio(universal, MERGE_PERCENT);
    rocksdb_options_set_universal_compaction_options(options, universal);
    rocksdb_universal_compaction_options_destroy(universal);
    rocksdb_options_set_level0_file_num_compaction_trigger(options, SORTED_RUNS);
    rocksdb_options_set_level0_slowdown_writes_trigger(options, RUNS_SLOW);
    rocksdb_options_set_level0_stop_writes_trigger(options, RUNS_STOP);
    rocksdb_options_set_prefix_extractor(
        options, rocksdb_slicetransform_create(NULL, prefix_destroy, prefix_of, prefix_has, prefix_is, prefix_name));
    rocksdb_options_set_memtable_prefix_bloom_size_ratio(options, 0.02);
    rocksdb_options_set_memtable_whole_key_filtering(options, 1); /* old versions of a key that has a new one there */
    set_table(self, options);
    if (self->env != NULL)
        rocksdb_options_set_env(options, self->env);
    return options;
}

/* In the same table as what follows it: whatever is found of that, the stamp is found too. */
static enum sluice_status put_setting(struct cold *self, char kind, struct slice value, const char *what)
{
    char *failure = NULL;
    rocksdb_writeoptions_t *write = rocksdb_writeoptions_create();
    rocksdb_writeoptions_disable_WAL(write, 1);
    rocksdb_put(self->db, write, &kind, 1, value.data, value.size, &failure);
    rocksdb_writeoptions_destroy(write);
    return failure != NULL ? cold__error(self, what, failure) : SLUICE_OK;
}

enum sluice_status cold_use_format(struct cold *self, uint32_t format)
{
    const struct cold_stamp stamp = {.magic = COLD_STAMP_MAGIC, .format = format};
    ASSERT(format <= COLD_FORMAT);
    if (format <= self->format)
        return SLUICE_OK;
    const enum sluice_status status =
        put_setting(self, 'V', (struct slice){&stamp, sizeof(stamp)}, "writing the format");
    if (status == SLUICE_OK)
        self->format = format;
    return status;
}

enum sluice_status cold_set_restores(struct cold *self, uint64_t restores)
{
    const enum sluice_status status =
        put_setting(self, 'Z', (struct slice){&restores, sizeof(restores)}, "writing the count of restores");
    if (status == SLUICE_OK)
        self->restores = restores;
    return status;
}

static enum sluice_status read_restores(struct cold *self, char *error, size_t error_size)
{
    uint8_t stored[COLD_TABLE_BYTES_MAX];
    size_t size = 0;
    const enum sluice_status status = cold__get_short(self, (struct slice){"Z", 1}, stored, &size);
    if (status == SLUICE_NOT_FOUND)
        return SLUICE_OK;
    if (status != SLUICE_OK || size != sizeof(self->restores)) {
        snprintf(error, error_size, "the local database's count of restores cannot be read");
        return status != SLUICE_OK ? status : SLUICE_CORRUPT;
    }
    memcpy(&self->restores, stored, size);
    return SLUICE_OK;
}

static enum sluice_status check_stamp(struct cold *self, char *error, size_t error_size)
{
    char *failure = NULL;
    size_t size = 0;
    char *found = rocksdb_get(self->db, self->point, "V", 1, &size, &failure);
    if (failure != NULL) {
        snprintf(error, error_size, "the local database cannot be read: %s", failure);
        return cold__error(self, "reading the format", failure);
    }
    if (found == NULL)
        return cold_use_format(self, release_formats_at(0)->store);
    struct cold_stamp stamp = {0};
    if (size == sizeof(stamp))
        memcpy(&stamp, found, sizeof(stamp));
    rocksdb_free(found);
    if (stamp.magic != COLD_STAMP_MAGIC || stamp.format == 0) {
        snprintf(error, error_size, "the local database has no format record");
        return SLUICE_CORRUPT;
    }
    self->format = stamp.format;
    if (stamp.format <= COLD_FORMAT)
        return cold_use_format(self, release_formats_at(0)->store);
    snprintf(error, error_size,
             "the local database has format %u, this release reads %u; use the release that wrote it", stamp.format,
             COLD_FORMAT);
    return SLUICE_VERSION;
}

/* RocksDB takes a directory without the file CURRENT for an empty one, and clears away tables that nothing names. */
static bool holds_orphans(DIR *directory)
{
    bool current = false, tables = false;
    struct dirent *entry;
    while ((entry = readdir(directory)) != NULL) {
        const char *ending = strrchr(entry->d_name, '.');
        if (strcmp(entry->d_name, "CURRENT") == 0)
            current = true;
        /* The first manifest precedes CURRENT, so a full disk can leave it alone. Opening the database replaces it. */
        if (strncmp(entry->d_name, "MANIFEST-", 9) == 0 && strcmp(entry->d_name, "MANIFEST-000001") != 0)
            tables = true;
        if (ending != NULL &&
            (strcmp(ending, ".sst") == 0 || strcmp(ending, ".blob") == 0 || strcmp(ending, VALUE_FILE_SUFFIX) == 0))
            tables = true;
    }
    return tables && !current;
}

static enum sluice_status check_directory(const char *path, char *error, size_t error_size)
{
    if (mkdir(path, 0700) != 0 && errno != EEXIST) {
        snprintf(error, error_size, "cannot create the directory %s: %s", path, strerror(errno));
        return SLUICE_IO;
    }
    DIR *directory = opendir(path);
    if (directory == NULL) {
        snprintf(error, error_size, "cannot read the directory %s: %s; name another one for the database", path,
                 strerror(errno));
        return SLUICE_IO;
    }
    bool orphans = holds_orphans(directory);
    closedir(directory);
    if (!orphans)
        return SLUICE_OK;
    snprintf(error, error_size,
             "the database in %s has lost its file CURRENT; restore the directory, or move it away to rebuild it from "
             "replicas",
             path);
    return SLUICE_CORRUPT;
}

enum sluice_status cold_open(struct cold *self, const struct store_options *options, bool paused, char *error,
                             size_t error_size)
{
    *self = (struct cold){.until = UINT64_MAX};
    if (!options->memory) {
        enum sluice_status checked = check_directory(options->path, error, error_size);
        if (checked != SLUICE_OK)
            return checked;
    }
    self->cache_bytes = options->cache_bytes == 0 ? CACHE_BYTES : options->cache_bytes;
    self->records = records_create(self->cache_bytes);
    self->filter = key_filter_create(self->cache_bytes / FILTER_PART);
    self->blocks = span_cache_create();
    if (self->records == NULL || self->filter == NULL || self->blocks == NULL) {
        span_cache_destroy(self->blocks);
        records_destroy(self->records);
        key_filter_destroy(self->filter);
        snprintf(error, error_size, "no memory for the storage engine");
        return SLUICE_MEMORY;
    }
    if (options->memory)
        self->env = rocksdb_create_mem_env();
    self->value_cache = rocksdb_cache_create_lru(self->cache_bytes / VALUES_PART);
    self->cache = rocksdb_cache_create_lru(self->cache_bytes - self->cache_bytes / VALUES_PART);
    self->point = rocksdb_readoptions_create();
    rocksdb_readoptions_set_prefix_same_as_start(self->point, 1);

    self->walk = rocksdb_readoptions_create();
    rocksdb_readoptions_set_total_order_seek(self->walk, 1);
    self->options = make_options(self, options->blob_bytes_min == 0 ? BLOB_BYTES_MIN : options->blob_bytes_min);
    rocksdb_options_set_disable_auto_compactions(self->options, paused);
    char *failure = NULL;
    self->db = rocksdb_open(self->options, options->path, &failure);
    enum sluice_status status;
    if (failure != NULL) {
        snprintf(error, error_size, "the database in %s cannot be opened: %s", options->path, failure);
        status = cold__error(self, "opening", failure);
        self->db = NULL;
        cold_close(self);
        return status;
    }
    status = check_stamp(self, error, error_size);
    if (status == SLUICE_OK)
        status = read_restores(self, error, error_size);
    if (status != SLUICE_OK)
        cold_close(self);
    return status;
}

void cold_close(struct cold *self)
{
    key_filter_destroy(self->filter);
    if (self->db != NULL)
        rocksdb_close(self->db);
    rocksdb_options_destroy(self->options);
    rocksdb_readoptions_destroy(self->point);
    rocksdb_readoptions_destroy(self->walk);
    rocksdb_cache_destroy(self->cache);
    rocksdb_cache_destroy(self->value_cache);
    records_destroy(self->records);
    span_cache_destroy(self->blocks);
    if (self->env != NULL)
        rocksdb_env_destroy(self->env);
    *self = (struct cold){0};
}
