/* The cold part: what RocksDB holds, and how it is read. Private to core/versions; cold_format.c has the encodings,
 * cold_open.c the options, cold_read.c and cold_scan.c the reads. Any thread may read; the store's index thread alone
 * writes. */
#ifndef VERSIONS_COLD_H
#define VERSIONS_COLD_H

#include <rocksdb/c.h>
#include <stdatomic.h>

#include "core/base/text.h"
#include "core/versions/entry.h"
#include "core/versions/rules/trimmed.h"
#include "core/versions/versions.h"
#include "protocol/release.h"

/* One column family holds all, so that one memtable flush is one consistent prefix of everything that was written (its
 * C interface flushes column families one by one, which atomic_flush does not join). */
/* clang-format off */
/* Keys begin with their kind, then, but for 'N', 'Q', 'V', 'Y' and 'Z', the group as BE32. Big-endian numbers sort as
 * they count; the complement puts a key's newest version first.
 *
 *  'E' revision BE64                            → the entry: header and body, as in the log; or (from
 *                                                 format 5) the header and a shorter block of one: packed/block.h
 *  'G' revision BE64                            → the directory of the span that begins there: packed/span.h
 *  'C' revision BE64, part U8                   → a part of the table block that begins there
 *  'H' revision BE64                            → when that span is to be rewritten, in monotonic ns; only a hint
 *                                                 (these three from format 5)
 *  'B' revision BE64, piece BE32                → that piece of the entry's body, then the CRC32C of it and the whole
 *                                                 key; 'E' has the header alone then (from format 6, also sections.h)
 *  'L' revision BE64                            → struct value_extent: what value files have of the entry; 'E' has the
 *                                                 header alone then (from format 4; see values/values.h)
 *  'I' key, 0x00, ~version BE64                 → struct cold_record, content type; or (from format 5) a page of this
 *                                                 version and the next ones: packed/page.h
 *  'A' key, 0x00, version BE64, part U8         → values of the page that ends there: packed/copy.h (from format 6)
 *  'O' key, 0x00, ~object time BE64, ~version   → nothing: the version's place on the object clock
 *      BE64                                       (from format 5, a delayed version has 0xff instead of 0x00;
 *                                                 from format 6, any other late one has 0xfd: late.h)
 *  'O' key, 0xfe, the same                      → U8: the versions from this one to so many after it have no such
 *                                                 records if page_in_run holds for them (from format 5)
 *  'F' name                                     → a fact's value, then the CRC32C of both
 *  'K' generation BE32, 'r', revision BE64      → struct dedup_record, then the CRC32C of it and the whole key
 *                                                 (from format 5, up to eight records)
 *  'K' generation BE32, 'k', key digest         → that record's revision, then the same checksum (both from format 4)
 *  'S'                                          → struct cold_state
 *  'M' time BE64, revision BE64                 → nothing: a mark for every COLD_MARK_EVERY-th revision, so that a time
 *                                                 is found
 *  'D' revision BE64                            → nothing: the entry made no version, compaction may drop it
 *  'T' revision BE64                            → struct cold_count: of an entry that made several versions, how many
 *                                                 are left
 *  'U' revision BE64, 8 random bytes            → versions that the entry has lost while its directory or count was
 *                                                 unreadable: store_drop.c (from format 5)
 *  'W' revision BE64                            → the dead bytes in the span's entries: trim/tally.c
 *  'X'                                          → struct cold_progress: the next revision to survey for those
 *                                                 (both from format 6)
 *  'P'                                          → struct cold_progress: how far a snapshot has been taken in
 *  'R'                                          → the same: up to where compaction or a snapshot may have left
 *                                                 revisions out
 *  'Q' lap BE64, group LE32, version LE64, key  → nothing: a copy has expired values: upkeep/renew.c (from format 6)
 *  'N' digest LE32, size LE32                   → where such a value may be: values/hints.c (from format 5)
 *  'Y'                                          → how far older data is converted: conversion/convert.c (from format 6)
 *  'Y' 'L'                                      → nothing: each late version has its 'O' record (from format 6)
 *  'Z'                                          → LE64: see store_restores; only a restored cluster has it
 *  'V'                                          → struct cold_stamp */
/* clang-format on */

#define COLD_BLOB_FILE_BYTES (256u << 20)
#define COLD_TABLE_BYTES_MAX 511u /* RocksDB keeps longer values in blob files */

#define COLD_MARK_EVERY 64u
/* Entries of this size have marks of their own, since a search by time would read their values for their times,
 * unless those are in a value file. */
#define COLD_MARK_BYTES (64u << 10)

/* Values from here on are long: they lie in pieces, so that a part can be read without the rest, and a thread reads
 * what is long of them. */
#define COLD_LONG_BYTES  (1u << 20)
#define COLD_PIECE_BYTES (256u << 10)

#define COLD_HEAD_BYTES          5u
#define COLD_INDEX_KEY_BYTES_MIN (COLD_HEAD_BYTES + 1u + 1u + 8u)
#define COLD_CLOCK_KEY_BYTES_MIN (COLD_HEAD_BYTES + 1u + 1u + 16u)
#define COLD_KEY_BYTES_MAX       (COLD_HEAD_BYTES + KEY_BYTES_MAX + 1u + 16u)

#define COLD_STAMP_MAGIC 0x31534c53u /* "SLS1" */
struct cold_stamp {
    uint32_t magic;
    uint32_t format; /* of all that stands here: the latest one that anything was written in */
};
_Static_assert(sizeof(struct cold_stamp) == 8, "frozen layout");
#define COLD_FORMAT release_formats_latest()->store /* that this release reads */

struct cold_state {
    uint32_t crc; /* CRC32C of what follows, and of the group */
    uint32_t reserved;
    uint64_t applied;
    uint64_t time;
    uint64_t epoch;
};
_Static_assert(sizeof(struct cold_state) == 32, "frozen layout");

struct cold_progress {
    uint32_t crc;        /* CRC32C of what follows, the kind and the group */
    uint32_t generation; /* 'P': the cluster's. Earlier releases write 0, and ignore it. */
    uint64_t epoch;
    uint64_t revision;
};
_Static_assert(sizeof(struct cold_progress) == 24, "frozen layout");

struct cold_count {
    uint32_t crc; /* CRC32C of `left` and the whole key */
    uint32_t left;
};
_Static_assert(sizeof(struct cold_count) == 8, "frozen layout");

struct cold_record {
    uint32_t crc;    /* CRC32C of what follows, the content type, and the whole key of the record */
    uint16_t format; /* 1; COLD_RECORD_PIECES */
    uint16_t flags;  /* VERSION_… */
    uint64_t revision;
    uint64_t time;
    uint64_t object_time;
    uint32_t operation;
    uint32_t value_size;
    uint32_t value_offset; /* in the entry's body before any trimming, as the next two: see cold__relocate */
    uint32_t key_offset;
    uint32_t type_offset;
    uint32_t type_size;
};
_Static_assert(sizeof(struct cold_record) == 56 && offsetof(struct cold_record, operation) == 32, "frozen layout");

#define COLD_RECORD_PIECES  2u /* the entry's body was written in pieces */
#define COLD_RECORD_INLINE  3u /* its page has a copy of the value */
#define COLD_RECORD_COPIED  4u /* the same, but outside the page: packed/copy.h (from format 6) */
#define COLD_RECORD_PENDING 5u /* it gets such a copy once the key has enough versions (from format 6) */

struct cursor;
struct fetches;
struct key_filter;
struct records;
struct span_cache;
struct value_files;

struct cold {
    rocksdb_t *db;
    struct value_files *values;   /* the store's; NULL in memory */
    rocksdb_readoptions_t *point; /* one key, or one object's newest record: filters apply */
    rocksdb_readoptions_t *walk;  /* over many keys or backwards, in the order of all keys */
    rocksdb_options_t *options;
    rocksdb_env_t *env;           /* in memory; NULL otherwise */
    rocksdb_cache_t *cache;       /* of index, filters and small entries */
    rocksdb_cache_t *value_cache; /* of entries in blob files: apart, since each would drive out fifty records */
    uint64_t cache_bytes;         /* of those two together, and as many of … */
    struct records *records;      /* … the record cache */
    struct key_filter *filter;
    struct span_cache *blocks;
    _Atomic uint32_t format; /* that the store says it has */
    uint64_t restores;       /* see store_restores */
    bool frozen;             /* `point` reads a snapshot */
    /* A shard's own copy of this struct says what its reads may see. */
    uint64_t until;  /* records of later revisions belong to a snapshot that is not whole: they are not there */
    uint64_t gaps;   /* up to here revisions may be missing, beyond it none is */
    uint64_t begins; /* about when the shard's oldest entry was written, where searches by time begin; 0: not known */
    bool aside;      /* versions may be kept apart from those that follow each other */
    atomic_bool *damaged; /* the store's: a table can't be read in places */
    /* How the read under way takes long values: by way of these (NULL: it waits for the disk), and so much of each. */
    struct fetches *fetches;
    uint64_t part_offset, part_size; /* 0: the whole */
};

/* `paused`: without automatic compactions. */
enum sluice_status cold_open(struct cold *self, const struct store_options *options, bool paused, char *error,
                             size_t error_size) SLUICE_MUST_CHECK;
void cold_close(struct cold *self);
/* Says in the store that what follows may be of this format. It is as durable as what follows. */
enum sluice_status cold_use_format(struct cold *self, uint32_t format) SLUICE_MUST_CHECK;
/* As durable as what follows, too. */
enum sluice_status cold_set_restores(struct cold *self, uint64_t restores) SLUICE_MUST_CHECK;
bool cold__is_corruption(const char *error);
/* Logs a RocksDB error, frees it and says what it means. Notes that a table is damaged, if that is it. */
enum sluice_status cold__error(const struct cold *self, const char *what, char *error);

/* The kinds of keys that belong to a group. */
#define COLD_KINDS 20
extern const char cold_kinds[COLD_KINDS];
/* Where the iterator stands: a key of this kind, and of which group. */
bool cold__group_at(const rocksdb_iterator_t *iterator, char kind, uint32_t *group);
/* The key (borrowed) and version number, if it stands at a record of `group`. */
bool cold__stands_at(const rocksdb_iterator_t *iterator, uint32_t group, struct slice *key, uint64_t *number);

/* Encodings; each returns the key's size. */
typedef uint8_t cold_key[COLD_KEY_BYTES_MAX];
size_t cold__head(cold_key out, char kind, uint32_t group);
size_t cold__revision_key(cold_key out, char kind, uint32_t group, uint64_t revision);
uint64_t cold__key_revision(struct slice name);
size_t cold__entry_key(cold_key out, uint32_t group, uint64_t revision);
/* What all records of a key begin with. */
size_t cold__index_prefix(cold_key out, uint32_t group, struct slice key);
size_t cold__index_key(cold_key out, uint32_t group, struct slice key, uint64_t version);
/* What comes after all records of a key, and before those of the next. */
size_t cold__index_end(cold_key out, uint32_t group, struct slice key);
/* A place on the object clock. No key contains any of these bytes. */
enum cold_clock_kind {
    COLD_CLOCK_SINGLE = 0,
    COLD_CLOCK_LATE = 0xfd,
    COLD_CLOCK_RUNS = 0xfe,
    COLD_CLOCK_DELAYED = 0xff
};
static inline enum cold_clock_kind cold__clock_kind(enum clock_index index)
{
    return index == CLOCK_ON_TIME ? COLD_CLOCK_SINGLE : index == CLOCK_DELAYED ? COLD_CLOCK_DELAYED : COLD_CLOCK_LATE;
}
static inline enum cold_clock_kind cold__clock_of(uint32_t flags)
{
    return cold__clock_kind(version_clock_index(flags));
}
size_t cold__clock_key(cold_key out, uint32_t group, struct slice key, enum cold_clock_kind kind, uint64_t object_time,
                       uint64_t version);
size_t cold__fact_key(cold_key out, uint32_t group, struct slice name);
size_t cold__dropable_key(cold_key out, uint32_t group, uint64_t revision);
size_t cold__extent_key(cold_key out, uint32_t group, uint64_t revision);
size_t cold__count_key(cold_key out, uint32_t group, uint64_t revision);
uint32_t cold__count_crc(uint32_t left, const void *key, size_t key_size);
size_t cold__piece_key(cold_key out, uint32_t group, uint64_t revision, uint32_t piece);
uint32_t cold__piece_crc(const void *data, size_t size, const void *key, size_t key_size);
/* Checks a piece. `*out` borrows from `value`. */
enum sluice_status cold__piece_read(const void *key, size_t key_size, const void *value, size_t value_size,
                                    struct slice *out) SLUICE_MUST_CHECK;
size_t cold__mark_key(cold_key out, uint32_t group, uint64_t time, uint64_t revision);
/* Takes an index key apart; false when it is none of `group`. */
bool cold__index_key_parse(const void *data, size_t size, uint32_t group, struct slice *key, uint64_t *version);
/* The version that an index key ends with. */
uint64_t cold__index_key_version(const void *data, size_t size);
uint32_t cold__record_crc(const struct cold_record *record, const void *type, const void *key, size_t key_size);
/* Can its offsets lie within an entry? */
bool cold__record_fits(const struct cold_record *record);
/* Checks a record. `*type` borrows from `value`. */
enum sluice_status cold__record_read(const void *key, size_t key_size, const void *value, size_t value_size,
                                     struct cold_record *out, const char **type) SLUICE_MUST_CHECK;
uint32_t cold__state_crc(const struct cold_state *state, uint32_t group);
uint32_t cold__progress_crc(const struct cold_progress *progress, char kind, uint32_t group);
uint32_t cold__fact_crc(struct slice name, const void *value, size_t value_size);
/* A sealed value begins with the CRC32C of its key and its other bytes. */
#define COLD_SEAL_BYTES sizeof(uint32_t)
void cold__seal(struct slice name, uint8_t *stored, size_t size);
bool cold__is_sealed(struct slice name, struct slice stored);

/* cold_range.c. Copies a value of at most COLD_TABLE_BYTES_MAX. */
enum sluice_status cold__get_short(const struct cold *self, struct slice name, uint8_t *out,
                                   size_t *size) SLUICE_MUST_CHECK;
/* Has the entry a record of kind 'D'? */
bool cold__made_none(const struct cold *self, uint32_t group, uint64_t revision);
/* A copy whose point reads see one state of RocksDB. */
struct cold_frozen {
    struct cold cold;
    const rocksdb_snapshot_t *snapshot; /* NULL: the original was frozen already */
};
void cold__freeze(const struct cold *self, struct cold_frozen *out);
void cold__thaw(struct cold_frozen *self);
/* An iterator over [from, end), which therefore crosses no deleted records outside. The caller fills in both keys. */
struct cold_range {
    rocksdb_iterator_t *iterator; /* NULL: not open, which reads as empty */
    rocksdb_readoptions_t *options;
    size_t from_size, end_size;
    cold_key from, end;
};
/* `filtered`: as with `point`. */
void cold__range_open(struct cold_range *self, const struct cold *cold, bool filtered);
bool cold__range_at(const struct cold_range *self, struct slice *name, struct slice *stored);
/* What ended the walk early, if anything did. */
enum sluice_status cold__range_close(struct cold_range *self, const struct cold *cold) SLUICE_MUST_CHECK;

/* What the index holds of one version, copied out of it. */
struct cold_found {
    uint64_t number;
    struct cold_record record;
    char type[WIRE_STORED_TYPE_BYTES_MAX];
};
/* NOT_FOUND also for what may not be seen. */
enum sluice_status cold__find(const struct cold *self, uint32_t group, struct slice key, uint64_t version,
                              struct cold_found *out) SLUICE_MUST_CHECK;
/* Moves the cursor to the newest one below number `below`; NOT_FOUND: the store has none that may be seen. */
enum sluice_status cold__newest(struct cursor *cursor, struct slice key, uint64_t below) SLUICE_MUST_CHECK;
/* Makes a version out of its record. */
enum sluice_status cold__version(const struct cold *self, uint32_t group, struct slice key, uint64_t number,
                                 const struct cold_record *record, const char *type, bool with_value,
                                 struct version *out) SLUICE_MUST_CHECK;
/* These two by way of cursor_find, so that a page is read once. */
enum sluice_status cold__find_by(struct cursor *cursor, struct slice key, uint64_t version,
                                 struct cold_found *out) SLUICE_MUST_CHECK;
enum sluice_status cold__version_by(struct cursor *cursor, struct slice key, uint64_t number,
                                    const struct cold_record *record, const char *type, bool with_value,
                                    struct version *out) SLUICE_MUST_CHECK;
/* A version that owns copies of these. `value` may be NULL. */
enum sluice_status cold__copied_version(struct slice key, uint64_t number, const struct cold_record *record,
                                        const char *type, const void *value, struct version *out) SLUICE_MUST_CHECK;

/* cold_pieces.c. Bytes of the body of an entry that was written in pieces or to a value file. NOT_FOUND: there is no
 * such piece. */
enum sluice_status cold__pieces_read(const struct cold *self, uint32_t group, uint64_t revision, uint64_t from,
                                     uint64_t size, uint8_t *out) SLUICE_MUST_CHECK;
/* One verified record of kind 'B'. The caller destroys the pin. */
struct cold_piece {
    rocksdb_pinnableslice_t *pin;
    struct slice bytes;
};
enum sluice_status cold__piece_open(const struct cold *self, uint32_t group, uint64_t revision, uint32_t piece,
                                    struct cold_piece *out) SLUICE_MUST_CHECK;
/* Copies a version into a buffer of its own, and returns the place for its value. NULL: no memory. */
uint8_t *cold__version_with_room(const struct version *bare, struct version *out);
/* Corrects the record's offsets for the body that `read` reads. CORRUPT: its operation is not there. */
enum sluice_status cold__relocate(struct cold_record *record, struct slice key, trim_read read,
                                  void *arg) SLUICE_MUST_CHECK;
/* Is the value of this record a long one? */
bool cold__is_long(const struct cold_record *record);
/* Adds the value to a version, out of its entry. */
enum sluice_status cold__whole_version(const struct cold *self, uint32_t group, struct slice key,
                                       const struct cold_record *record, struct version *out) SLUICE_MUST_CHECK;
/* Points the version's key, type and value into the entry. False: it does not match the record. */
bool cold__version_in(const struct entry *entry, struct slice key, const struct cold_record *record,
                      struct version *out);
/* The same without the rest of the entry where it can, and of a long value only the part that is wanted. */
enum sluice_status cold__add_value(const struct cold *self, uint32_t group, struct slice key, uint64_t number,
                                   const struct cold_record *record, const char *type,
                                   struct version *out) SLUICE_MUST_CHECK;

/* Reads. As in versions.h; NOT_FOUND where the store has nothing. */
enum sluice_status cold_state(const struct cold *self, uint32_t group, struct cold_state *out) SLUICE_MUST_CHECK;
/* NOT_FOUND: none, or none of this epoch. */
enum sluice_status cold_progress(const struct cold *self, char kind, uint32_t group, uint64_t epoch,
                                 uint64_t *revision) SLUICE_MUST_CHECK;
/* The header of an entry whose body need not be whole. */
enum sluice_status cold_entry_header(const struct cold *self, uint32_t group, uint64_t revision, struct entry *out,
                                     uint32_t *body_size) SLUICE_MUST_CHECK;
/* The record of kind 'T'. */
enum sluice_status cold__count(const struct cold *self, uint32_t group, uint64_t revision,
                               uint32_t *out) SLUICE_MUST_CHECK;
/* How many versions are left of the entry, at least 1 if it is stored. */
enum sluice_status cold_entry_versions(const struct cold *self, uint32_t group, uint64_t revision,
                                       uint32_t *out) SLUICE_MUST_CHECK;
/* The first entry in [revision, last]. */
enum sluice_status cold_next(const struct cold *self, uint32_t group, uint64_t revision, uint64_t last,
                             uint64_t *next) SLUICE_MUST_CHECK;
/* NOT_FOUND and CORRUPT are the caller's to log, because only it knows whether the entry must still be there. */
enum sluice_status cold_entry(const struct cold *self, uint32_t group, uint64_t revision,
                              struct entry *out) SLUICE_MUST_CHECK;
/* NOT_FOUND: it was left out, or is dropped during the call. */
enum sluice_status cold_entry_if_kept(const struct cold *self, uint32_t group, uint64_t revision,
                                      struct entry *out) SLUICE_MUST_CHECK;
enum sluice_status cold_latest(const struct cold *self, uint32_t group, struct slice key, bool with_value,
                               struct version *out) SLUICE_MUST_CHECK;
enum sluice_status cold_by_version(const struct cold *self, uint32_t group, struct slice key, uint64_t version,
                                   bool with_value, struct version *out) SLUICE_MUST_CHECK;
/* The newest version with time <= `time` among those below number `below`. */
enum sluice_status cold_by_time(const struct cold *self, uint32_t group, struct slice key, uint64_t time,
                                uint64_t below, bool with_value, struct version *out) SLUICE_MUST_CHECK;
/* The same where the time of version `above` is known, and is later than `time`: saves the search for the newest. */
enum sluice_status cold_before(const struct cold *self, uint32_t group, struct slice key, uint64_t time, uint64_t above,
                               uint64_t above_time, bool with_value, struct version *out) SLUICE_MUST_CHECK;
/* cold_retain.c. Where numbers have gaps, between what holds keep and the rest: the newest version with time <= `time`,
 * from the oldest one on. */
enum sluice_status cold__aside_at(const struct cold *self, uint32_t group, struct slice key, uint64_t time,
                                  uint64_t below, uint64_t *number) SLUICE_MUST_CHECK;
/* Versions of the span (inclusive numbers); false in *more when `visit` stopped it. */
enum sluice_status cold_history(const struct cold *self, uint32_t group, struct slice key,
                                const struct versions_span *span, versions_visit visit, void *arg,
                                bool *more) SLUICE_MUST_CHECK;
/* Of the shard's oldest mark; 0: there is none. */
uint64_t cold_begins(const struct cold *self, uint32_t group);
/* The lowest revision in [1, last] with a time above `time`; last + 1 when there is none. */
enum sluice_status cold_revision_after(const struct cold *self, uint32_t group, uint64_t time, uint64_t last,
                                       uint64_t *out) SLUICE_MUST_CHECK;
enum sluice_status cold_facts(const struct cold *self, uint32_t group,
                              void (*each)(void *arg, struct slice name, struct slice value),
                              void *arg) SLUICE_MUST_CHECK;

/* cold_object_time.c: a key's versions in the order of the object clock. Opens at the last place at or before the
 * given one, or (`forward`) at the first at or after it. Borrows the key. */
struct cold_clock;
enum sluice_status cold_clock_open(const struct cold *self, uint32_t group, struct slice key, enum clock_index index,
                                   uint64_t object_time, uint64_t version, bool forward,
                                   struct cold_clock **out) SLUICE_MUST_CHECK;
/* False: at the end. */
bool cold_clock_current(const struct cold_clock *self, uint64_t *object_time, uint64_t *version);
/* That version, if the page at hand has all that is asked for; else NOT_FOUND. */
enum sluice_status cold_clock_version(struct cold_clock *self, uint64_t version, bool with_value,
                                      struct versions_member *member, struct version *out) SLUICE_MUST_CHECK;
/* The next one in the direction in which it was opened. */
void cold_clock_next(struct cold_clock *self);
/* NULL is fine. What ended the walk early, if anything did. */
enum sluice_status cold_clock_close(struct cold_clock *self) SLUICE_MUST_CHECK;

/* Keys in order, each at its newest record. */
struct cold_keys;
enum sluice_status cold_keys_open(const struct cold *self, uint32_t group, struct slice prefix, struct slice after,
                                  struct cold_keys **out) SLUICE_MUST_CHECK;
void cold_keys_close(struct cold_keys *self);
/* The current key, borrowed until the next move; false at the end (or on an error, which cold_keys_close_status tells).
 */
bool cold_keys_current(const struct cold_keys *self, struct slice *key);
/* With its value only where it is no later than `at`. */
enum sluice_status cold_keys_newest(const struct cold_keys *self, uint64_t at, bool with_value,
                                    struct version *out) SLUICE_MUST_CHECK;
/* Counts the current key's records with numbers below `below`, at most `limit`; then moves on as cold_keys_skip does.
 */
enum sluice_status cold_keys_count(struct cold_keys *self, uint64_t below, uint64_t limit,
                                   uint64_t *out) SLUICE_MUST_CHECK;
void cold_keys_skip(struct cold_keys *self);
enum sluice_status cold_keys_status(const struct cold_keys *self) SLUICE_MUST_CHECK;

#endif
