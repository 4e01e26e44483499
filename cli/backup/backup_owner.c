#include "cli/backup/backup_owner.h"

#include <stdlib.h>
#include <string.h>

static const char *origin_text(const json_t *begin, const char *name)
{
    return backup_text(json_object_get(json_object_get(begin, "content"), "origin"), name);
}

/* A history is identified by the time at which it began. If a backup names none, its own time decides. */
static bool shares_history(const struct backup_link *link, const json_t *begin)
{
    const uint64_t own = backup_time(link->begin, "history"), other = backup_time(begin, "history");
    return own != 0 ? own == other : link->at >= other;
}

bool *backup_owner_find(const struct backup_link *links, size_t count, const json_t *begin)
{
    bool *owned = cli_must(calloc(count + 1, sizeof(*owned)));
    uint64_t until = UINT64_MAX; /* a store that went on after its copy was restored has no successor from then on */
    while (begin != NULL) {
        const json_t *earlier = NULL;
        for (size_t i = 0; i < count; i++)
            owned[i] = owned[i] || (links[i].at < until && shares_history(&links[i], begin));
        for (size_t i = 0; i < count; i++)
            if (!owned[i] && strcmp(links[i].id, origin_text(begin, "restored_from")) == 0) {
                owned[i] = true;
                earlier = links[i].begin;
            }
        until = backup_time(begin, "history");
        begin = earlier;
    }
    return owned;
}

/* A forced recovery keeps the data, but no record of the history that it has ended. A new cluster has no history until
 * all its initial members have started. */
static bool may_continue(const struct backup_link *latest, const json_t *begin)
{
    const char *cause = origin_text(begin, "cause");
    return strcmp(cause, "recovered") == 0 ||
           (strcmp(cause, "founded") == 0 && strcmp(origin_text(latest->begin, "cause"), "unrecorded") == 0);
}

bool backup_owner_check(const struct cli_common *common, const char *folder, const json_t *begin)
{
    struct backup_link *links = NULL;
    size_t count = 0;
    char *paths[] = {cli_must(strdup(folder))};
    /* A file that cannot be read has no owner, and must not prevent a backup. */
    (void)backup_links_read(&(struct cli_common){.divert = cli_ignore}, paths, 1, &links, &count);
    bool *owned = backup_owner_find(links, count, begin);
    bool good = count == 0, succeeds = count > 0 && may_continue(&links[count - 1], begin);
    for (size_t i = 0; i < count; i++) {
        good = good || shares_history(&links[i], begin);
        succeeds = succeeds || owned[i];
    }
    /* A later backup shows that the former store lives on, so this one is only a copy of it. */
    good = good || (succeeds && links[count - 1].at < backup_time(begin, "history"));
    if (!good)
        cli_complain(common,
                     "%s has the backups of another store, the latest of %s. If this store replaces that one, run "
                     "\"sluice restore %s\" first; otherwise back up to another folder",
                     folder, backup_text(links[count - 1].begin, "at"), folder);
    free(owned);
    backup_links_free(links, count);
    free(paths[0]);
    return good;
}

void backup_owner_name_other(const struct cli_common *common, const struct backup_link *links, size_t count,
                             const struct backup_link *chosen)
{
    bool *owned = backup_owner_find(links, count, chosen->begin);
    size_t end = (size_t)(chosen - links);
    while (end > 0 && owned[end - 1])
        end--;
    if (end > 0)
        cli_complain(common,
                     "restoring the backup of %s; %s is of another store or history, and --at %s restores that one",
                     backup_text(chosen->begin, "at"), links[end - 1].path, backup_text(links[end - 1].begin, "at"));
    free(owned);
}
