/* Backup files: read block by block, and put into the order in which they go on from each other. */
#ifndef CLI_BACKUP_FILE_H
#define CLI_BACKUP_FILE_H

#include "cli/common/cli.h"
#include "core/base/backup.h"

/* A file, or standard input for "-", that is being read. Zero-initialise it. */
struct backup_file {
    const char *path;
    FILE *file;
    struct backup_reader reader;
    struct backup_block block; /* the current one … */
    struct bytes body;         /* … and its body, checked */
    uint64_t offset;           /* of the next block */
    json_t *begin;             /* the document of the backup that is being read */
    json_t *note;              /* that of the current block, if it is a NOTE or KEYS */
};
/* False after a complaint. */
bool backup_file_open(const struct cli_common *common, struct backup_file *self, const char *path);
/* 1: the next block is there; 0: the file ended where a backup did; -1: after a complaint that names file and place. */
int backup_file_next(const struct cli_common *common, struct backup_file *self);
void backup_file_close(struct backup_file *self);
/* Appends the current block with its header. */
void backup_file_append_block(const struct backup_file *self, struct bytes *out);

/* Writes a block of a temporary copy of versions, with the kind, ID, number and count of `like`. False after
 * a complaint. */
bool backup_block_write(const struct cli_common *common, FILE *out, const struct backup_block *like, const void *body,
                        size_t size);

/* Restores a block with this cut, and returns an exit code. */
typedef int (*backup_send)(void *arg, const struct backup_block *block, const struct bytes *body, uint64_t cut);

/* A backup that arrives in pieces of any size. Zero-initialise it. */
struct backup_stream {
    struct backup_reader reader;
    struct bytes pending; /* what came and is no whole block yet */
};
/* Gives each whole block to `take`, once it is checked. False: `take` said so, or after a complaint. */
bool backup_stream_feed(struct backup_stream *self, const struct cli_common *common, const char *data, size_t size,
                        bool (*take)(void *arg, const struct backup_block *block, const uint8_t *body), void *arg);

/* Members of a backup's documents: "" and 0 where they are missing. Times are nanoseconds, written as text. */
const char *backup_text(const json_t *document, const char *name);
uint64_t backup_time(const json_t *document, const char *name);
/* Do NOTE blocks say what each pool of this backup lacks? */
bool backup_has_notes(const json_t *begin);
/* The earliest time to which a chain that starts with this backup can be restored, at least in part. */
uint64_t backup_earliest(const json_t *begin);
/* If the backup's store was restored: the time of the latest backup that the restore knew. Otherwise 0. */
uint64_t backup_known(const json_t *begin);

struct backup_link {
    char *path;
    char id[BACKUP_ID_TEXT_BYTES], since[BACKUP_ID_TEXT_BYTES]; /* since: empty where it stands by itself */
    char last[BACKUP_ID_TEXT_BYTES]; /* what the next link continues: `id`, unless further images are appended */
    uint64_t at, cut;
    uint64_t known; /* backup_known of its first block */
    json_t *begin;  /* of an image: with the members of the file's last block, because only that has the time */
    bool image;
};
/* What the paths hold, files or folders of them, by rising time: heap. False after a complaint; the
 * readable backups of a folder are there even then. */
bool backup_links_read(const struct cli_common *common, char *const *paths, size_t path_count, struct backup_link **out,
                       size_t *count);
/* Is there nothing at the path, or a folder without backups? */
bool backup_is_absent(const char *path);
void backup_links_free(struct backup_link *links, size_t count);
/* The chain that ends with links[last], oldest first, into `out`, which has room for `count`. 0: one is missing. */
size_t backup_links_follow(const struct backup_link *links, size_t count, size_t last, const struct backup_link **out);
/* The same for the latest chain up to `at` that has the history and the kind of `next`. 0: there is none. */
size_t backup_links_before(const struct backup_link *links, size_t count, const struct backup_link *next, uint64_t at,
                           const struct backup_link **out);
/* The backups that have to be restored for `at` (0: the latest there is), in their order; the array is on the heap.
 * 0 after a complaint: nothing reaches it, or one is missing between. */
size_t backup_links_choose(const struct cli_common *common, const struct backup_link *links, size_t count, uint64_t at,
                           const struct backup_link ***out);

/* Reads the whole file; false after a complaint. */
bool backup_file_verify(const struct cli_common *common, const char *path, uint64_t *versions, uint64_t *bytes);

/* One line on a terminal, written over and over. */
struct backup_progress {
    uint64_t versions, bytes, begun_ns, shown_ns;
    uint64_t total_bytes; /* 0: unknown */
    const char *verb;
};
void backup_progress(struct backup_progress *self, bool last);
void backup_progress_add(struct backup_progress *self, const struct backup_block *block);

#endif
