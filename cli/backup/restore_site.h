/* Holds, quotas, tokens, mirrors and inputs in a restore, and the list of what it leaves out. `begins` is an array of
 * the backups' BEGIN documents, oldest first. The functions return exit codes. */
#ifndef CLI_RESTORE_SITE_H
#define CLI_RESTORE_SITE_H

#include "cli/backup/backup_site.h"

/* Set the first members and zero the rest. */
struct restore_site {
    const struct cli_common *common;
    uint64_t at;       /* 0: the latest backup */
    uint64_t known_ns; /* not 0: the restore goes back in time, from a folder whose latest backup has this time */
    bool no_holds, no_tokens, no_mirrors, no_inputs;

    json_t *holds;        /* by name: true, or why it is left out */
    size_t hold_count;    /* of those that are placed */
    json_t *left_out;     /* lines, as keys */
    bool lacks_retention; /* it stays deferred after this run */
    bool awaits_sources;  /* a join or a window does */
};

/* Before the versions, once the pools exist: places the holds, and lifts the quotas of an earlier run. */
int restore_site_begin(struct restore_site *self, const json_t *begins);
/* After the versions. It continues after a failure. */
int restore_site_finish(struct restore_site *self, const json_t *begins);
/* Notes that the former store has a backup of `backup_ns`, for a restore that ends at `until_ns`. */
void restore_site_know(struct restore_site *self, uint64_t backup_ns, uint64_t until_ns);
/* Once the store has all versions: lets it take over its folder, if the restore has gone back in time. */
void restore_site_claim_folder(struct restore_site *self);
void restore_site_omit(struct restore_site *self, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Counts what is restored, and says what tokens and mirrors need. */
void restore_site_summarize(const struct restore_site *self, size_t quotas, size_t tokens, size_t mirrors);
/* `image`: the store has got its shards whole, not their versions. */
void restore_site_print_omitted(const struct restore_site *self, bool image);
void restore_site_free(struct restore_site *self);

/* Sends a request for ROUTE followed by the name, and returns the HTTP status. `body` and `out` may be NULL. Failures
 * other than `quiet` are reported. */
struct restore_call {
    const char *method, *route, *name;
    bool is_prefix; /* the name, which may then be the root */
    const json_t *body;
    long quiet[2];
    json_t **out;
};
long restore_site_call(const struct restore_site *self, struct restore_call call);

/* The objects of a listing, one after another. Set the first two members, and release `page` after the last call. */
struct restore_listing {
    const struct cli_common *store;
    const char *query;
    json_t *page;
    size_t next;
    int code;
};
/* The next object, borrowed; NULL: the end, or a failure. */
const json_t *restore_listing_next(struct restore_listing *self);

/* restore_holds.c */
int restore_holds(struct restore_site *self, const json_t *begins);
/* After the versions: lists the pools in which holds have cost history, and fails if there are any. */
int restore_holds_check(struct restore_site *self, const json_t *begins);
/* restore_access.c. They add the number of restored items to `*count`. */
int restore_tokens(struct restore_site *self, const json_t *begins, size_t *count);
int restore_mirrors(struct restore_site *self, const json_t *begin, size_t *count);
void restore_name_token(const char *id, const json_t *record);
/* restore_inputs.c. Call it last: no version can be restored after a notice. Without `notices`, it leaves out the
 * expectations that write them. */
int restore_inputs(struct restore_site *self, const json_t *begin, bool notices);
/* restore_rules.c. Call it after the versions too. */
int restore_rules(struct restore_site *self, const json_t *begin);

static inline const char *restore_plural(size_t count)
{
    return count == 1 ? "" : "s";
}

static inline json_t *restore_last(const json_t *begins)
{
    return json_array_get(begins, json_array_size(begins) - 1);
}

#endif
