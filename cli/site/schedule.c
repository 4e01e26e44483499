#include "cli/site/schedule.h"

#include <dirent.h>
#include <fnmatch.h>
#include <sys/stat.h>

#include "core/base/clock.h"
#include "core/base/local_time.h"

#define AHEAD_NS_MAX (3600 * NS_PER_S) /* a file from further in the future was written under a wrong clock */

uint64_t backup_next_due(const json_t *backup, uint64_t after_ns)
{
    struct time_zone zone;
    const char *name = service_text(backup, "time_zone");
    return time_of_day_next((uint32_t)json_integer_value(json_object_get(backup, "at")),
                            *name != '\0' && time_zone_find(name, &zone) ? &zone : NULL, after_ns);
}

bool backup_is_due(const json_t *backup, uint64_t now_ns)
{
    uint64_t latest_ns = 0;
    DIR *folder = opendir(json_string_value(json_array_get(json_object_get(backup, "operands"), 0)));
    if (folder == NULL)
        return true;
    for (const struct dirent *entry; (entry = readdir(folder)) != NULL;) {
        struct stat file;
        /* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): dirfd does not fail for an open folder */
        if (fnmatch("*.sluice", entry->d_name, FNM_PERIOD) != 0 || fstatat(dirfd(folder), entry->d_name, &file, 0) != 0)
            continue;
        const uint64_t written_ns = (uint64_t)file.st_mtim.tv_sec * NS_PER_S + (uint64_t)file.st_mtim.tv_nsec;
        if (written_ns > latest_ns && written_ns <= now_ns + AHEAD_NS_MAX)
            latest_ns = written_ns;
    }
    (void)closedir(folder);
    return latest_ns == 0 || backup_next_due(backup, latest_ns) <= now_ns;
}
