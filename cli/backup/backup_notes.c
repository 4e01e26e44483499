#include "cli/backup/backup_notes.h"

#include <string.h>
#include <sys/param.h>

#include "cli/backup/backup_chain.h"
#include "protocol/backup/removals.h"

bool backup_note_is(const json_t *note, const char *kind)
{
    return strcmp(backup_text(note, "note"), kind) == 0;
}

static void say_once(struct backup_notes *self, const struct cli_common *common, const json_t *note, const char *text)
{
    const char *pool = backup_text(note, "pool");
    struct bytes message = {0};
    cli_must_status(bytes_printf(&message, "the pool \"%s\" %s", pool[0] != '\0' ? pool : "/", text));
    if (self->said == NULL)
        self->said = cli_must(json_object());
    if (json_object_get(self->said, cli_text(&message)) == NULL)
        cli_complain(common, "%s", cli_text(&message));
    json_object_set_new(self->said, cli_text(&message), json_true());
    bytes_free(&message);
}

/* `is_restored`: the pool is there, and must not pass for complete. False: it was known to be incomplete. */
static bool note_incomplete(struct backup_notes *self, const char *pool, bool is_restored)
{
    const bool is_new = json_object_get(self->incomplete, pool) == NULL;
    if (self->incomplete == NULL)
        self->incomplete = cli_must(json_object());
    if (is_new || is_restored)
        json_object_set_new(self->incomplete, pool, json_boolean(is_restored));
    return is_new;
}

void backup_notes_take(struct backup_notes *self, const struct cli_common *common, const json_t *note, uint64_t at)
{
    if (backup_note_is(note, "unreadable")) {
        if (at != 0 && at < backup_time(note, "time_ns"))
            return;
        self->unreadable++;
        const char *version = backup_text(note, "version"); /* a lost chunk does not tell it */
        cli_complain(common, "%s%s of \"%s\" is not in the backup: its value was corrupt on all replicas",
                     version[0] != '\0' ? "version " : "a version", version, backup_text(note, "key"));
    } else if (backup_note_is(note, "incomplete") || (at != 0 && at < backup_time(note, "until_ns"))) {
        (void)note_incomplete(self, backup_text(note, "pool"), true);
        say_once(self, common, note, "may lack objects of that time: their versions were gone before the backup");
    } else if (backup_note_is(note, "lost")) {
        say_once(self, common, note, "lost its memory during the backup, which lacks some or all of its objects");
    } else if (json_object_get(note, "readings_of") != NULL) {
        struct bytes text = {0};
        cli_must_status(bytes_printf(
            &text, "comes with older versions, which reads of \"%s\" by event time need, or those by number",
            backup_text(note, "readings_of")));
        say_once(self, common, note, cli_text(&text));
        bytes_free(&text);
    } else if (backup_note_is(note, "overtaken")) {
        say_once(self, common, note, "could not hold all its older versions until the backup had read them");
    }
}

void backup_notes_take_end(struct backup_notes *self, const struct cli_common *common, const json_t *end)
{
    const json_t *named = json_object_get(end, IMAGE_NOTES);
    for (size_t i = 0; i < json_array_size(named); i++)
        backup_notes_take(self, common, json_array_get(named, i), 0);
    const uint64_t lost = backup_time(end, "lost_entries");
    const uint64_t unnamed = lost - MIN(lost, self->unreadable - self->before_image);
    self->before_image = self->unreadable += unnamed;
    if (unnamed > 0)
        cli_complain(common, "the backup of %s lacks %llu%s value%s that no replica could read", backup_text(end, "at"),
                     (unsigned long long)unnamed, unnamed < lost ? " more" : "", unnamed == 1 ? "" : "s");
}

void backup_notes_take_removals(struct backup_notes *self, const struct cli_common *common, const json_t *begin,
                                uint64_t at)
{
    json_t *revived = json_object_get(json_object_get(begin, "content"), IMAGE_REVIVED);
    json_t *removals = json_object_get(json_object_get(begin, "content"), REMOVALS_MEMBER);
    const uint64_t time = MIN(at != 0 ? at : UINT64_MAX, backup_time(begin, "at_ns"));
    for (void *each = json_object_iter(revived); each != NULL; each = json_object_iter_next(revived, each)) {
        const char *pool = json_object_iter_key(each);
        (void)note_incomplete(self, pool, true);
        cli_complain(common,
                     "the pool \"%s\" was removed after that time, so it comes from the backup of %s; it may lack the "
                     "writes and deletes since that backup, and its waiting events",
                     pool, backup_text(revived, pool));
    }
    for (void *each = json_object_iter(removals); each != NULL; each = json_object_iter_next(removals, each)) {
        const char *pool = json_object_iter_key(each);
        if (backup_time(removals, pool) <= time || !note_incomplete(self, pool, false))
            continue;
        if (pool[0] == '\0')
            cli_complain(common, "more pools were removed after that time than the store can name, and may be missing");
        else
            cli_complain(common,
                         "the pool \"%s\" was removed after that time, so the backup of %s lacks any objects that it "
                         "had then",
                         pool, backup_text(begin, "at"));
    }
}

void backup_notes_compare_pools(struct backup_notes *self, const struct cli_common *common, const json_t *previous,
                                const json_t *begin)
{
    if (json_object_get(json_object_get(begin, "content"), REMOVALS_MEMBER) != NULL)
        return;
    for (size_t i = 0; i < json_array_size(backup_pools(previous)); i++) {
        const json_t *pool = json_array_get(backup_pools(previous), i);
        if (backup_removes_pool(begin, pool) && note_incomplete(self, backup_text(pool, "prefix"), false))
            cli_complain(common,
                         "the pool \"%s\" was removed at an unknown time after the backup of %s, and is left out; "
                         "that backup has it",
                         backup_text(pool, "prefix"), backup_text(previous, "at"));
    }
}

int backup_notes_verdict(const struct backup_notes *self, const struct cli_common *common, const char *what)
{
    if (self->unreadable == 0 && self->incomplete == NULL)
        return CLI_OK;
    cli_complain(common, "%s lacks what is listed above, and has everything else", what);
    return self->unreadable > 0 ? CLI_ERROR : CLI_NOT_FOUND;
}

void backup_notes_free(struct backup_notes *self)
{
    json_decref(self->said);
    json_decref(self->incomplete);
    self->said = self->incomplete = NULL;
}
