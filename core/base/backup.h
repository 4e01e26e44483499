/* The format of backups. Frozen: a backup is read by later releases. Little-endian.
 *
 * A backup is a run of blocks: BEGIN, any number of RECORDS and MARKs, END. Each has a header with checksums of itself
 * and of its body, the backup's identity and its place in it, so that a block which is damaged, missing, doubled or of
 * another backup is found before anything in it is believed; a backup without END was broken off. Streams of several
 * backups may follow each other. Pure functions, any thread. */
#ifndef BASE_BACKUP_H
#define BASE_BACKUP_H

#include <assert.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/trace.h"
#include "core/base/memory/buf.h"

#define BACKUP_MAGIC           0x4b424c53u /* "SLBK" */
#define BACKUP_VERSION         1u
#define BACKUP_VERSION_TRACES  2u  /* of a block with a TRACED record, so that earlier releases say that they can't */
#define BACKUP_VERSION_LAMBDAS 3u  /* of a LAMBDAS block, for the same reason */
#define BACKUP_VERSION_CHUNKS  4u  /* of a CHUNK block, for the same reason */
#define BACKUP_VERSION_LABELS  5u  /* of a block with a LABELED record, for the same reason */
#define BACKUP_VERSION_NOTES   6u  /* of a NOTE block, for the same reason */
#define BACKUP_VERSION_SITE    7u  /* of a block with a HELD or DELAYED record, for the same reason */
#define BACKUP_VERSION_ORIGINS 8u  /* of a block with a TAGGED record, for the same reason */
#define BACKUP_VERSION_KEYS    9u  /* of a KEYS block, for the same reason */
#define BACKUP_VERSION_IMAGE   10u /* of all blocks of an image: see protocol/backup/image.h */
#define BACKUP_ID_BYTES        16u
#define BACKUP_BODY_BYTES_MAX  (96u << 20) /* a page of versions with the largest value behind it */

enum backup_kind {
    BACKUP_BEGIN = 1,   /* body: a JSON document, see docs/design/formats.md */
    BACKUP_RECORDS = 2, /* body: `count` records */
    BACKUP_MARK = 3,    /* body: where the writer would go on */
    BACKUP_END = 4,     /* body: a JSON document with totals */
    /* Body: records of lambda files or parked events, whose keys are under _sluice/. They are not versions of the
     * backup: `count` is 0. */
    BACKUP_LAMBDAS = 5,
    /* Body: one record, that of a large version, whose content type ends with its descriptor (protocol/large.h). Its
     * value is one chunk, and its `version` that chunk's number, from 1. `count` is 0. All chunks of a version come in
     * order, directly before the RECORDS block that begins with it. */
    BACKUP_CHUNK = 6,
    BACKUP_NOTE = 7, /* body: a JSON document that says what the following blocks lack, see docs/design/formats.md */
    BACKUP_KEYS = 8, /* body: a JSON document with the keys that remain after a gap, see docs/design/formats.md */
    /* An image has only these two besides BEGIN, MARK, NOTE and END. */
    BACKUP_MAP = 9,    /* body: a JSON document with the cluster map */
    BACKUP_SHARD = 10, /* body: a part of a shard; `count` is the number of users' versions that it completes */
};

struct backup_block {
    uint32_t magic;
    uint16_t version;
    uint16_t kind;               /* enum backup_kind */
    uint64_t number;             /* of the block in its backup, from 0 */
    uint8_t id[BACKUP_ID_BYTES]; /* of the backup */
    uint32_t body_size;
    uint32_t body_crc; /* CRC32C */
    uint32_t count;    /* records */
    uint32_t reserved[4];
    uint32_t crc; /* CRC32C of what stands before */
};
_Static_assert(sizeof(struct backup_block) == 64 && offsetof(struct backup_block, body_size) == 32, "frozen layout");

#define BACKUP_DELETED 1u   /* a tombstone: there is no value */
#define BACKUP_CUT     2u   /* the key's newest version at BEGIN's cut_ns; without it, one of a history without gaps */
#define BACKUP_LATE    4u   /* its object time came too late for the object clock */
#define BACKUP_TRACED  8u   /* a trace context stands behind the content type */
#define BACKUP_LABELED 16u  /* labels stand before the value: their size in 16 bits, then their text */
#define BACKUP_HELD    32u  /* only a hold needs it; a later version of its key follows */
#define BACKUP_DELAYED 64u  /* with LATE: only because its pipeline lagged, so windows include it */
#define BACKUP_TAGGED  128u /* it has 8 bytes with its origin tag and order; see protocol/backup/restored_order.h */

/* Followed by key, content type, trace context, origin tag, labels, value, then zeroes up to a multiple of 8. */
struct backup_record {
    uint16_t key_size;
    uint8_t content_type_size;
    uint8_t flags; /* BACKUP_… */
    uint32_t value_size;
    uint64_t version;
    uint64_t time; /* platform time, nanoseconds since 1970 */
    uint64_t object_time;
};
_Static_assert(sizeof(struct backup_record) == 32, "frozen layout");

/* Where a reader is within a run of backups. Zero-initialise it. */
struct backup_reader {
    uint8_t id[BACKUP_ID_BYTES];
    uint64_t next;    /* number of the next block */
    uint64_t records; /* so far */
    bool open;        /* between BEGIN and END */
    bool image;       /* the backup is an image */
};

/* Checks a header and that it follows what the reader has seen. INVALID: it is no backup; VERSION; CORRUPT; `why` is a
 * static sentence. */
enum sluice_status backup_block_read(struct backup_reader *self, const void *data, struct backup_block *out,
                                     const char **why) SLUICE_MUST_CHECK;
/* Checks the body of that block with all its records, then moves the reader on. */
enum sluice_status backup_body_read(struct backup_reader *self, const struct backup_block *block, const void *body,
                                    const char **why) SLUICE_MUST_CHECK;

struct backup_view {
    struct backup_record record; /* a copy: bodies need no alignment */
    const char *key;
    const char *content_type;
    const struct sluice_trace *trace; /* with BACKUP_TRACED */
    const char *labels;               /* with BACKUP_LABELED */
    uint16_t labels_size;
    uint64_t tag; /* with BACKUP_TAGGED */
    const void *value;
};
/* The records of a checked body; start with *offset = 0. False at the end. */
bool backup_record_next(const void *body, size_t size, size_t *offset, struct backup_view *out);

/* Appends a record to a body under construction. */
enum sluice_status backup_record_append(struct bytes *body, const struct backup_view *version) SLUICE_MUST_CHECK;
/* The header of a finished body. */
struct backup_block backup_block_make(enum backup_kind kind, const uint8_t id[BACKUP_ID_BYTES], uint64_t number,
                                      const void *body, size_t size, uint32_t count);

/* The same for a block of an image. */
struct backup_block backup_image_block_make(enum backup_kind kind, const uint8_t id[BACKUP_ID_BYTES], uint64_t number,
                                            const void *body, size_t size, uint32_t count);

#define BACKUP_ID_TEXT_BYTES (2 * BACKUP_ID_BYTES + 1)
void backup_id_text(const uint8_t id[BACKUP_ID_BYTES], char out[BACKUP_ID_TEXT_BYTES]);
/* 32 lower-case hex digits; false: something else. */
bool backup_id_parse(const char *text, uint8_t out[BACKUP_ID_BYTES]);

#endif
