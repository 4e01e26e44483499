/* The parts of `sluice restore` that are not versions. The functions return exit codes. */
#ifndef CLI_RESTORE_H
#define CLI_RESTORE_H

#include "cli/backup/backup_chain.h"
#include "cli/backup/backup_lambdas.h"
#include "cli/backup/restore_site.h"

/* A copy of a BEGIN document, with or without the selectors of its pools, lambdas and graphs. */
json_t *restore_begin_dup(const json_t *begin, bool selectors);

/* Gives the backup's lambdas the settings that an earlier release had implied instead of naming them. */
int restore_defaults(const struct cli_common *common, const struct backup_lambdas *backup);
/* After the versions: lists the joined prefixes in which a key has no reading for the present. */
void restore_joins_check(struct restore_site *site, const struct backup_lambdas *backup);

/* The store's pools in the form of a BEGIN document. */
int restore_pools_get(const struct cli_common *common, json_t **out);
/* Creates the missing pools that will store the versions of a backup, without retention so that nothing expires during
 * the restore. `begin` is that of link `index`, or of a backup in a stream. */
int restore_pools_create(const struct backup_chain *chain, size_t index, const json_t *begin);
/* Empties a pool other than the root, because a backup replaces all its versions. */
int restore_pools_clear(const struct cli_common *common, const char *prefix);
/* After the last version: creates trigger pools and applies policies. `begins` is an array of the restored backups'
 * BEGIN documents, oldest first. If `deferred` is not NULL, pools with a lateness, or all if events are waiting, get no
 * retention yet, and it says whether there are any. */
int restore_pools_finish(const struct backup_chain *chain, const json_t *begins, bool *deferred);
/* Waits until the pools' retention has removed the restored versions that it does not allow. */
void restore_retention_await(struct restore_site *site);
/* Follows changes of replica counts, and lists how the store's pools still differ from the backup's. */
int restore_pools_compare(const struct backup_chain *chain, const json_t *begins, struct restore_site *site);

/* The same steps for shared pools. `here` is the store's pools in the form of a BEGIN document. */
int restore_shared_create(const struct cli_common *common, const json_t *here, const json_t *begin);
/* Removes the shared pools of `host`, and returns their documents in `removed`. */
int restore_shared_clear(const struct cli_common *common, const json_t *here, const char *host, json_t *removed);
int restore_shared_finish(const struct backup_chain *chain, const json_t *here, const json_t *begins, bool *deferred);
/* Gives them their own lateness and sources, once the pools around them have theirs. */
int restore_shared_timings(const struct backup_chain *chain, const json_t *begins);
void restore_shared_compare(const struct backup_chain *chain, const json_t *here, const json_t *begins,
                            struct restore_site *site);
/* Fails if this store's retention could trim a shared pool of the backup, now or by a past cutoff. It changes nothing.
 * `early`, if not NULL, gets the prefixes that are safe if restore_shared_put creates them before their host is
 * cleared. */
int restore_shared_check(const struct backup_chain *chain, const json_t *begins, json_t *early);
/* Adds the backup's other pools that such a past cutoff would trim to `trimmed`, by prefix. They are no reason to
 * refuse, because a stream may yet replace them. `whole`: the run begins with a full backup. */
int restore_find_trimmed(const struct cli_common *common, const json_t *begin, bool whole, json_t *trimmed);
/* Counts a restored block against the size limits of those pools. */
void restore_count_trimmed(json_t *trimmed, const struct backup_file *file);
/* Lists those pools as left out. True if one has a cutoff that its own size limit cannot have set. */
bool restore_report_trimmed(struct restore_site *site, json_t *trimmed);
int restore_shared_put(const struct cli_common *common, const char *prefix);
/* Iterates over the backup's shared pools in `host`, from *index = 0 until it returns NULL. */
const json_t *restore_shared_next(const json_t *begin, const char *host, size_t *index);
/* The backup before the last if the time to restore lies between them; else NULL. */
const json_t *restore_policies_before(const struct backup_chain *chain, const json_t *begins);

/* Writes the state of the backup's lambdas. With `keeps`, names that the store already has stay as they are; without
 * it, the store's state is replaced. */
int restore_state(const struct cli_common *common, json_t *state, bool keeps);
/* Gives a copy of the backup's state whose timers do not fire until restore_timers_start. */
int restore_timers_suspend(struct restore_site *site, const struct backup_lambdas *backup, bool keeps, json_t **out);
int restore_timers_start(const struct restore_site *site, const struct backup_lambdas *backup);
/* Just before the waiting events run: tells unfinished fan-ins how long their timeouts have paused. */
int restore_timers_end_pause(const struct restore_site *site, const struct backup_lambdas *backup);
bool restore_timers_exist(const struct backup_lambdas *backup);
/* Has a window closed since the backup? The second call waits until those have run. */
bool restore_timers_overdue(const struct backup_lambdas *backup);
void restore_timers_await(struct restore_site *site, const struct backup_lambdas *backup);
/* Lists the lambdas that have such windows and are not installed. */
void restore_timers_list_pending(struct restore_site *site, const struct backup_lambdas *backup);
/* Is the lambda with this status, which may be NULL, the version that the backup defines? */
bool restore_lambda_matches(const json_t *lambda, const json_t *status);
/* Installs signing keys, lambdas, graphs and parked events. It leaves alone what already matches the backup, and
 * continues after a failure. */
int restore_definitions(const struct cli_common *common, const struct backup_lambdas *backup);
/* The same, but where a version was waiting for its model, it installs the one that served meanwhile. */
int restore_lambdas(const struct cli_common *common, const struct backup_lambdas *backup);
/* Uploads the versions that were waiting, once the others serve. */
int restore_upcoming(const struct cli_common *common, const struct backup_lambdas *backup);
/* Starts the replacing backfills again that the backup has found unfinished. */
int restore_replacing(const struct cli_common *common, const struct backup_lambdas *backup);
/* restore_lambdas leaves the lambdas with waiting events disabled. This queues the events, and then enables the
 * lambdas. */
int restore_waiting(struct restore_site *site, const struct backup_lambdas *backup);
/* Waits until they have run. For a lambda that is disabled or stalls, it lists that `next` has started without it. */
void restore_waiting_await(struct restore_site *site, const struct backup_lambdas *backup, const char *next);
/* Says once that `what` of a lambda cannot run before the restore has ended. The shards keep their inputs. */
void restore_waiting_for_sources(struct restore_site *site, const char *what, const char *name);
#define RESTORE_SOURCES_NS (2 * NS_PER_S) /* without progress; a source that is a lambda has reported by then */

#endif
