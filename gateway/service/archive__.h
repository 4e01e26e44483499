/* The state of a backup that is being written, shared by archive.c, archive_mark.c and archive_blocks.c. */
#ifndef GATEWAY_SERVICE_ARCHIVE___H
#define GATEWAY_SERVICE_ARCHIVE___H

#include <jansson.h>

#include "gateway/service/archive.h"
#include "gateway/text/emit.h"

#define MARK_BYTES_MAX 2048

enum phase {
    PHASE_START,
    PHASE_CUT,
    PHASE_RANGE,
    PHASE_END,
    PHASE_POOL, /* which of them begins the next pool? */
};

struct plan {
    uint8_t id[BACKUP_ID_BYTES];
    uint64_t at;
    uint64_t cut;   /* 0: there is none */
    uint64_t after; /* versions with later times follow */
    uint64_t number, records, bytes;
    enum phase phase;
    bool ranges;      /* PHASE_RANGE follows the cut */
    uint32_t pool;    /* the one that is being read; 0: all at once */
    uint64_t history; /* of the store; until the backup has begun, that of the backup before */
    uint64_t changed; /* the last change of history before the backup began */
    uint64_t sent;    /* versions and chunks that follow the cursor, and have been sent */
};

/* A page with large versions, which is sent in several parts. */
struct held_page {
    struct bytes records; /* empty: none */
    size_t offset;        /* of the next one */
    uint64_t chunk;       /* the next one of that record */
    uint64_t skip;        /* versions and chunks that were sent before the stream broke */
    char *cursor;         /* behind it; NULL: the phase ends */
};

struct archive_writer {
    struct sluice_client *client;
    struct sluice_call call;
    archive_part part;
    void *arg;
    struct plan plan;
    bool asking, given_up, history;
    char since[BACKUP_ID_TEXT_BYTES]; /* the backup before; empty: none */
    char *cursor;                     /* of the phase; NULL: its beginning */
    bool unchecked;                   /* resumed from a mark: the history may have changed meanwhile */
    struct held_page page;

    bool lambdas;
    bool preface; /* their files, parked events, state and wheels are being sent, between BEGIN and the first mark */
    json_t *definitions; /* of lambdas, graphs and keys */
    size_t file;         /* two for each lambda: the version in service, then its canary */
    bool in_service;     /* retention has dropped that file, so its copy is being read */
    size_t listed;       /* how many of `lambda_prefixes` have been sent */
};

void archive__write_mark(const struct archive_writer *self, char out[MARK_BYTES_MAX]);
const char *archive__read_wanted(const struct archive_wanted *wanted, struct plan *plan,
                                 char since[BACKUP_ID_TEXT_BYTES], const char **cursor);
size_t archive__block_open(struct emit *out);
void archive__block_close(struct archive_writer *self, struct emit *out, size_t at, enum backup_kind kind,
                          uint32_t count);
void archive__put_record(const struct sluice_object *object, uint8_t flags, struct emit *out);
void archive__put_objects(struct archive_writer *self, const struct sluice_answer *answer, enum backup_kind kind,
                          struct emit *out);
void archive__put_begin(struct archive_writer *self, const char *pools, struct emit *out);
void archive__put_mark(struct archive_writer *self, struct emit *out);
void archive__put_end(struct archive_writer *self, struct emit *out);

#endif
