#include "cli/backup/backup_owner.h"

#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

static const json_t *origin_of(const json_t *begin)
{
    return json_object_get(json_object_get(begin, "content"), "origin");
}

static const char *origin_text(const json_t *begin, const char *name)
{
    return backup_text(origin_of(begin), name);
}

/* A history is identified by the time at which it began. If a backup names none, its own time decides. */
static bool has_history(const struct backup_link *link, uint64_t id)
{
    const uint64_t own = backup_time(link->begin, "history");
    return own != 0 ? own == id : link->at >= id;
}

static bool shares_history(const struct backup_link *link, const json_t *begin)
{
    return has_history(link, backup_time(begin, "history"));
}

bool *backup_owner_find(const struct backup_link *links, size_t count, const json_t *begin, uint64_t known)
{
    bool *owned = cli_must(calloc(count + 1, sizeof(*owned)));
    uint64_t until = UINT64_MAX; /* a store that went on after its copy was restored has no successor from then on */
    while (begin != NULL) {
        const struct backup_link *earlier = NULL;
        for (size_t i = 0; i < count; i++)
            owned[i] = owned[i] || (links[i].at <= until && shares_history(&links[i], begin));
        for (size_t i = 0; i < count; i++)
            if (!owned[i] && strcmp(links[i].id, origin_text(begin, "restored_from")) == 0) {
                owned[i] = true;
                earlier = &links[i];
            }
        until = known;
        known = earlier != NULL ? earlier->known : 0;
        begin = earlier != NULL ? earlier->begin : NULL;
    }
    return owned;
}

bool backup_owner_connects(const struct backup_link *links, size_t count, const struct backup_link *start,
                           const struct backup_link *kept)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(start->id, origin_text(links[i].begin, "restored_from")) == 0)
            return shares_history(kept, start->begin);
    return false;
}

/* A forced recovery keeps the folder if the latest backup is of a history that it has ended, or if that history had
 * begun with a restore which knew this backup. */
static bool has_recovered(const struct backup_link *links, size_t count, const json_t *ended)
{
    const json_t *ids = json_object_get(ended, "ids");
    const json_t *restore = json_object_get(ended, "restore");
    const uint64_t known = MAX(backup_time(restore, "known_ns"), backup_time(restore, "until_ns"));
    bool good = false;
    for (size_t i = 0; i < json_array_size(ids); i++) {
        const char *id = json_string_value(json_array_get(ids, i));
        good = good || (id != NULL && has_history(&links[count - 1], strtoull(id, NULL, 10)));
    }
    for (size_t i = 0; i < count; i++)
        good = good || (strcmp(links[i].id, backup_text(restore, "first")) == 0 && links[count - 1].at <= known);
    return good;
}

/* Earlier releases have left nothing but times to go by. Their recoveries kept no record of the history that they
 * ended, and their new clusters had no history until all initial members had started. */
static bool may_continue(const struct backup_link *latest, const json_t *begin)
{
    const char *cause = origin_text(begin, "cause");
    return latest->at < backup_time(begin, "history") &&
           (strcmp(cause, "recovered") == 0 ||
            (strcmp(cause, "founded") == 0 && strcmp(origin_text(latest->begin, "cause"), "unrecorded") == 0));
}

/* A file that cannot be read has no owner, and must prevent neither a backup nor a restore. */
static size_t read_folder(const char *folder, struct backup_link **links)
{
    size_t count = 0;
    char *paths[] = {cli_must(strdup(folder))};
    (void)backup_links_read(&(struct cli_common){.divert = cli_ignore}, paths, 1, links, &count);
    free(paths[0]);
    return count;
}

uint64_t backup_owner_latest_beside(const struct backup_link *link)
{
    struct backup_link *links = NULL;
    char *path = cli_must(strdup(link->path));
    const size_t count = read_folder(dirname(path), &links);
    const uint64_t latest = count > 0 ? links[count - 1].at : 0;
    backup_links_free(links, count);
    free(path);
    return latest;
}

bool backup_owner_check(const struct cli_common *common, const char *folder, const json_t *begin)
{
    struct backup_link *links = NULL;
    const size_t count = read_folder(folder, &links);
    bool *owned = backup_owner_find(links, count, begin, backup_known(begin));
    const json_t *ended = json_object_get(origin_of(begin), "ended");
    bool good =
        count == 0 || (ended != NULL ? has_recovered(links, count, ended) : may_continue(&links[count - 1], begin));
    /* A backup that the restore did not know shows that the former store lives on, or has a successor already. */
    for (size_t i = 0; i < count; i++)
        good = good || shares_history(&links[i], begin) || (owned[i] && links[count - 1].at <= backup_known(begin));
    if (!good)
        cli_complain(common,
                     "%s has the backups of another store, the latest of %s. If this store replaces that one, run "
                     "\"sluice restore %s\" first; otherwise back up to another folder",
                     folder, backup_text(links[count - 1].begin, "at"), folder);
    free(owned);
    backup_links_free(links, count);
    return good;
}

void backup_owner_name_other(const struct cli_common *common, const struct backup_link *links, size_t count,
                             const struct backup_link *chosen)
{
    bool *owned = backup_owner_find(links, count, chosen->begin, chosen->known);
    size_t end = (size_t)(chosen - links);
    while (end > 0 && owned[end - 1])
        end--;
    if (end > 0)
        cli_complain(common,
                     "restoring the backup of %s; %s is of another store or history, and --at %s restores that one",
                     backup_text(chosen->begin, "at"), links[end - 1].path, backup_text(links[end - 1].begin, "at"));
    free(owned);
}
