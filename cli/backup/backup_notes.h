/* The NOTE blocks of backups, which say what a backup lacks. */
#ifndef CLI_BACKUP_NOTES_H
#define CLI_BACKUP_NOTES_H

#include "cli/backup/backup_file.h"

/* The member of an image's facts that collects its notes. */
#define IMAGE_NOTES "notes_taken"
/* The member of a copy's `content` that has, by prefix, the time of the earlier image that a pool comes from. */
#define IMAGE_REVIVED "revived"

/* Zero at first. */
struct backup_notes {
    json_t *said;          /* the messages that were printed, as keys */
    uint64_t unreadable;   /* versions */
    uint64_t before_image; /* those of earlier images */
    json_t *incomplete;    /* as keys, the pools that lack objects of the wanted time; NULL: none */
};

bool backup_note_is(const json_t *note, const char *kind);
/* Tells the user what the note means. `at` is the time to restore if that lies within the note's backup, or else 0. */
void backup_notes_take(struct backup_notes *self, const struct cli_common *common, const json_t *note, uint64_t at);
/* The same for an image's END document, which counts what it lacks, or for its facts. */
void backup_notes_take_end(struct backup_notes *self, const struct cli_common *common, const json_t *end);
/* The same for the pools that were removed after `at`, or with 0 after the time of this BEGIN document. */
void backup_notes_take_removals(struct backup_notes *self, const struct cli_common *common, const json_t *begin,
                                uint64_t at);
/* For a backup that does not record removals, and the one before `at`, which it does not continue. */
void backup_notes_compare_pools(struct backup_notes *self, const struct cli_common *common, const json_t *previous,
                                const json_t *begin);
/* The exit code for `what`, which has succeeded otherwise; it prints the reason. */
int backup_notes_verdict(const struct backup_notes *self, const struct cli_common *common, const char *what);
void backup_notes_free(struct backup_notes *self);

#endif
