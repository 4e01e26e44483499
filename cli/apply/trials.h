/* Running lambdas load a changed model before it is stored. See docs/design/warm-up.md. */
#ifndef CLI_APPLY_TRIALS_H
#define CLI_APPLY_TRIALS_H

#include "cli/apply/site.h"
#include "cli/remote/remote.h"

struct site_trial {
    struct remote_upload upload; /* without an ID, the object is stored with a plain put */
    uint64_t rollout_ns;         /* see cli/common/rollout.h */
    bool has_code;               /* a lambda that declares a changed model changes too */
    bool is_deferred;            /* that code has to be uploaded first */
    bool is_announced;           /* the nodes have it as a candidate */
    bool is_trying;              /* it is no longer on hold */
};

/* --- trials.c --- */

/* Uploads the changed models, and tries those that are not deferred. May set site->defers. */
int trials_begin(struct site *site);
/* Must this entry wait for trials_resume? */
bool trials_defer(const struct site *site, const struct site_entry *entry);
/* After the lambdas and graphs: tries the deferred models, and clears site->defers. */
int trials_resume(struct site *site);
/* Ends the entry's trial, if it has one, and removes what is left of its upload. */
void trials_end(const struct site *site, const struct site_entry *entry, bool is_down);
/* The same for all entries. */
void trials_finish(struct site *site, bool is_down);

/* --- undo.c --- */

/* After a failure, and before trials_finish: rolls back the lambdas and graphs of this run if they lack their models.
 */
void trials_undo(struct site *site, size_t *done);

/* --- verdicts.c --- */

/* The statuses of the lambdas that the token may see; NULL: none. */
int verdicts_list(const struct site *site, json_t **out);
/* Does that status belong to this lambda or graph, or declare this object as a resource? */
bool verdicts_concern(const struct site *site, const struct site_entry *entry, const json_t *lambda);
/* Waits until the nodes have loaded an object, or the resources of a lambda or graph, and fails if a loader has. It
 * waits for the code itself only until `code_until_ns`. */
int verdicts_await(const struct site *site, const struct site_entry *entry, uint64_t code_until_ns);
/* Has a loader of code that this run has uploaded failed? */
bool verdicts_refuse_upload(const struct site *site);
/* After all changes: judges the models that were stored untried, and the lambdas that have not changed. */
int verdicts_check(struct site *site);

#endif
