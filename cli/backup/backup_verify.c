#include "cli/backup/backup_verify.h"

#include <stdlib.h>
#include <string.h>

#include "cli/backup/backup_chain.h"
#include "cli/backup/backup_notes.h"
#include "cli/backup/image/chain.h"
#include "cli/backup/image/restore.h"

static bool is_continued(const struct backup_link *links, size_t count, size_t index)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(links[i].since, links[index].last) == 0)
            return true;
    return false;
}

static bool check_images(const struct backup_chain *files, struct backup_notes *notes)
{
    struct image_chain chain = {0};
    const bool good = image_chain_read(&chain, files->common, files->links, files->length, 0);
    for (size_t i = 0; good && i < chain.length; i++)
        backup_notes_take_end(notes, files->common, chain.images[i].facts);
    image_chain_free(&chain);
    return good;
}

/* The latest chain must be complete. Of an older one, the first backups may have been deleted already. */
static bool verify_chains(const struct cli_common *common, const struct backup_link *links, size_t count, bool lambdas)
{
    const struct backup_link **chain = NULL;
    bool good = backup_links_choose(common, links, count, 0, &chain) > 0;
    for (size_t i = 0; good && i < count; i++) {
        if (i < count - 1 && is_continued(links, count, i))
            continue;
        struct backup_notes notes = {0};
        struct backup_chain checked = {
            .common = common, .links = chain, .length = backup_links_follow(links, count, i, chain)};
        if (checked.length == 0)
            cli_complain(common, "%s cannot be restored: an earlier backup of its chain is missing", links[i].path);
        else
            good = (links[i].image ? check_images(&checked, &notes)
                                   : backup_chain_check(&checked, lambdas, &notes) != 0) &&
                   (backup_notes_verdict(&notes, common, links[i].path) == CLI_OK || i < count - 1);
        backup_notes_free(&notes);
        backup_chain_close(&checked);
    }
    free(chain);
    return good;
}

/* It can be read only once. */
static int verify_standard_input(const struct cli_common *common, bool lambdas)
{
    const struct backup_link *const input = &(struct backup_link){.path = (char[]){"-"}};
    struct backup_notes notes = {0};
    struct backup_chain chain = {.common = common};
    bool good = false;
    if (restore_images_are_piped())
        good = check_images(&(struct backup_chain){.common = common, .links = &input, .length = 1}, &notes);
    else
        good = backup_chain_check(&chain, lambdas, &notes) != 0;
    if (good)
        puts("standard input: sound");
    const int code = good ? backup_notes_verdict(&notes, common, "the backup") : CLI_ERROR;
    backup_notes_free(&notes);
    backup_chain_close(&chain);
    return code == CLI_OK ? CLI_OK : CLI_ERROR;
}

int backup_verify(const struct cli_common *common, char *const *paths, size_t path_count, bool lambdas)
{
    if (path_count == 1 && strcmp(paths[0], "-") == 0)
        return verify_standard_input(common, lambdas);
    struct backup_link *links;
    size_t count, sound = 0;
    bool good = backup_links_read(common, paths, path_count, &links, &count);
    for (size_t i = 0; good && i < count; i++) {
        uint64_t versions, bytes;
        if (backup_file_verify(common, links[i].path, &versions, &bytes)) {
            sound++;
            printf("%s: sound, %llu versions, %llu bytes\n", links[i].path, (unsigned long long)versions,
                   (unsigned long long)bytes);
        }
    }
    good = good && sound == count && verify_chains(common, links, count, lambdas);
    backup_links_free(links, count);
    return good ? CLI_OK : CLI_ERROR;
}
