#include "cli/backup/backup_rotation.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/backup/backup_owner.h"
#include "core/base/clock.h"

#define HOUR_NS           (3600 * NS_PER_S)
#define DEFAULT_PERIOD_NS (HOUR_NS * 24 * 7)
/* A nightly run can be earlier than the one a week before, by its start-up time or by daylight saving time. */
#define EARLY_NS_MAX    (2 * HOUR_NS)
#define EARLY_PARTS     12
#define SHRINK_BYTES    (4 << 20)
#define SHRINK_PAUSE_US 10000

static bool read_links(const struct cli_common *common, const char *folder, struct backup_link **out, size_t *count)
{
    char *paths[] = {cli_must(strdup(folder))};
    const bool good = backup_links_read(common, paths, 1, out, count);
    free(paths[0]);
    return good;
}

/* The full backup with which the chain of links[index] begins; NULL: it is missing. */
static const struct backup_link *start_of(const struct backup_link *links, size_t count, size_t index)
{
    const struct backup_link **chain =
        (const struct backup_link **)cli_must(calloc(count, sizeof(const struct backup_link *)));
    const struct backup_link *start = backup_links_follow(links, count, index, chain) > 0 ? chain[0] : NULL;
    free((void *)chain);
    return start;
}

/* By this machine's clock. The store's can be ahead of it, but a backup is not later than its file. */
static uint64_t age_of(const struct backup_link *link)
{
    struct stat about;
    uint64_t made = link->at;
    if (stat(link->path, &about) == 0)
        made = MIN(made, ((uint64_t)about.st_mtim.tv_sec * NS_PER_S) + (uint64_t)about.st_mtim.tv_nsec);
    const uint64_t now = clock_realtime_ns();
    return now > made ? now - made : 0;
}

bool backup_rotation_needs_full(const struct backup_rotation *self, const char *folder)
{
    const uint64_t period_ns = self->period_ns != 0 ? self->period_ns : DEFAULT_PERIOD_NS;
    const uint64_t early_ns = period_ns / EARLY_PARTS < EARLY_NS_MAX ? period_ns / EARLY_PARTS : EARLY_NS_MAX;
    struct backup_link *links = NULL;
    size_t count = 0;
    bool needed = backup_is_absent(folder);
    if (!needed && read_links(&(struct cli_common){.divert = cli_ignore}, folder, &links, &count)) {
        const struct backup_link *start = start_of(links, count, count - 1);
        needed = start == NULL || age_of(start) >= period_ns - early_ns;
    }
    backup_links_free(links, count);
    return needed;
}

/* The first backup of the oldest chain that stays; NULL: all stay. A restore may have gone back in time, so the last
 * chain of the former store does not give way to the first one of its successor. */
static const struct backup_link *oldest_kept(const struct backup_link *links, const bool *owned, size_t count,
                                             uint64_t chains)
{
    const struct backup_link *kept = NULL;
    uint64_t found = 0;
    for (size_t i = count; i-- > 0;) {
        if (!owned[i] || links[i].since[0] != '\0')
            continue;
        const bool replaced =
            found == 1 && backup_time(links[i].begin, "history") != backup_time(kept->begin, "history");
        if (found >= chains && !replaced)
            break;
        kept = &links[i];
        found++;
    }
    return found >= chains ? kept : NULL;
}

/* The kernel grants a write lease only while the file has no other descriptor, also in programs that take no locks. */
static bool is_only_user(int fd)
{
    /* An open through /proc would break the lease, and the default signal for that ends the process. */
    return fcntl(fd, F_SETSIG, SIGURG) == 0 && fcntl(fd, F_SETLEASE, F_WRLCK) == 0 &&
           fcntl(fd, F_SETLEASE, F_UNLCK) == 0;
}

/* Closes a file that has been unlinked. A file system that frees or discards gigabytes in one transaction stalls the
 * syncs of a node on the same disk, so the file shrinks in steps, unless another name or reader still needs it. */
static void free_gradually(int fd)
{
    struct stat about;
    bool good = fstat(fd, &about) == 0 && S_ISREG(about.st_mode) && about.st_nlink == 0 && is_only_user(fd);
    while (good && about.st_size > SHRINK_BYTES) {
        about.st_size -= SHRINK_BYTES;
        good = ftruncate(fd, about.st_size) == 0 && fsync(fd) == 0;
        (void)usleep(SHRINK_PAUSE_US); /* the discard follows the sync, in the background */
    }
    (void)close(fd);
}

static bool delete_backup(const struct cli_common *common, const char *path)
{
    struct bytes manifest = {0};
    cli_must_status(bytes_printf(&manifest, "%.*s.json", (int)(strlen(path) - strlen(".sluice")), path));
    const int fd = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    const bool good = (unlink(cli_text(&manifest)) == 0 || errno == ENOENT) && (unlink(path) == 0 || errno == ENOENT);
    if (!good)
        cli_complain(common, "the backup is written, but %s cannot be deleted: %s", path, strerror(errno));
    else if (!common->json)
        printf("%s: deleted\n", path);
    if (fd >= 0)
        free_gradually(fd);
    bytes_free(&manifest);
    return good;
}

bool backup_rotation_prune(const struct backup_rotation *self, const struct cli_common *common, const char *folder,
                           const json_t *made)
{
    struct backup_link *links = NULL;
    size_t count = 0;
    bool good = read_links(common, folder, &links, &count);
    /* The order of the backups is then unknown, and the one that was just made may pass for the oldest. */
    if (good && links[count - 1].at > clock_realtime_ns() + HOUR_NS) {
        cli_complain(common, "no chain is deleted, because the time of %s is in the future; check the clocks",
                     links[count - 1].path);
        good = false;
    }
    bool *owned = backup_owner_find(links, count, made, backup_known(made));
    const struct backup_link *kept = good ? oldest_kept(links, owned, count, self->chains) : NULL;
    /* The latest go first, so that an interruption leaves a chain that can be restored. */
    for (size_t i = count; good && kept != NULL && i-- > 0;) {
        const struct backup_link *start = start_of(links, count, i);
        start = start != NULL ? start : &links[i];
        if (owned[i] && start->at < kept->at && !backup_owner_connects(links, count, start, kept))
            good = delete_backup(common, links[i].path);
    }
    free(owned);
    backup_links_free(links, count);
    return good;
}

void backup_rotation_sweep(const char *folder)
{
    DIR *entries = opendir(folder);
    if (entries == NULL)
        return;
    const int parent = dirfd(entries);
    for (const struct dirent *entry; parent >= 0 && (entry = readdir(entries)) != NULL;) {
        if (strncmp(entry->d_name, BACKUP_PARTIAL, strlen(BACKUP_PARTIAL)) != 0)
            continue;
        const int fd = openat(parent, entry->d_name, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
        if (fd < 0)
            continue;
        if (flock(fd, LOCK_EX | LOCK_NB) == 0)
            (void)unlinkat(parent, entry->d_name, 0);
        free_gradually(fd);
    }
    (void)closedir(entries);
}

void backup_rotation_protect(FILE *partial)
{
    (void)flock(fileno(partial), LOCK_EX | LOCK_NB);
}
