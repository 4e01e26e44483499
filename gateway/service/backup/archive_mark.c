/* What a backup request asks for, and the marks from which a broken stream resumes. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/service/backup/archive__.h"
#include "gateway/text/parse.h"

/* "ID-TIME" or "ID-TIME-HISTORY", as the end of the backup before said it. */
static bool read_since(const char *text, char since[BACKUP_ID_TEXT_BYTES], struct plan *plan)
{
    uint8_t id[BACKUP_ID_BYTES];
    snprintf(since, BACKUP_ID_TEXT_BYTES, "%.*s", BACKUP_ID_TEXT_BYTES - 1, text);
    if (!backup_id_parse(since, id) || text[BACKUP_ID_TEXT_BYTES - 1] != '-')
        return false;
    const char *time = text + BACKUP_ID_TEXT_BYTES, *end = strchrnul(time, '-');
    return parse_u64(time, (size_t)(end - time), &plan->after) && plan->after > 0 &&
           (*end == '\0' || parse_u64(end + 1, strlen(end + 1), &plan->history));
}

#define MARK_START 'v'
#define MARK_NUMBERS(plan)                                                                                             \
    {                                                                                                                  \
        &(plan)->at, &(plan)->cut, &(plan)->after, &(plan)->number, &(plan)->records, &(plan)->bytes,                  \
            &(plan)->history, &(plan)->changed, &(plan)->sent, &(plan)->since, &(plan)->gap,                           \
            &(plan)->site.holds_epoch, &(plan)->site.holds, &(plan)->site.cut, &(plan)->site.hold,                     \
            &(plan)->site.listed                                                                                       \
    }
#define MARK_FLAGS(plan)                                                                                               \
    {                                                                                                                  \
        &(plan)->ranges, &(plan)->past, &(plan)->tags, &(plan)->fans_in                                                \
    }

/* A mark: the ID, numbers in hex, and the cursor. Whoever sends another one gets another stream, which the ends' counts
 * show. */
void archive__write_mark(const struct archive_writer *self, char out[MARK_BYTES_MAX])
{
    const struct plan *plan = &self->plan;
    const uint64_t *const numbers[] = MARK_NUMBERS(plan);
    const bool *const flags[] = MARK_FLAGS(plan);
    char id[BACKUP_ID_TEXT_BYTES];
    unsigned bits = 0;
    backup_id_text(plan->id, id);
    for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++)
        bits |= (unsigned)*flags[i] << i;
    size_t size = (size_t)snprintf(out, MARK_BYTES_MAX, "%c%s.", MARK_START, id);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        size += (size_t)snprintf(out + size, MARK_BYTES_MAX - size, "%llx.", (unsigned long long)*numbers[i]);
    snprintf(out + size, MARK_BYTES_MAX - size, "%x.%x.%x.%s", (unsigned)plan->phase, (unsigned)plan->pool, bits,
             self->cursor != NULL ? self->cursor : "");
}

/* Takes a hexadecimal number and its dot off the front of `*text`. */
static bool take_number(const char **text, uint64_t *out)
{
    size_t digits = strspn(*text, "0123456789abcdef");
    if (digits == 0 || digits > 2 * sizeof(*out) || (*text)[digits] != '.')
        return false;
    *out = strtoull(*text, NULL, 16);
    *text += digits + 1;
    return true;
}

static bool take_letter(const char **text, char letter)
{
    bool there = **text == letter;
    *text += there;
    return there;
}

/* `cursor` points to the phase's within the text. */
static bool read_mark(const char *text, struct plan *out, const char **cursor)
{
    char id[BACKUP_ID_TEXT_BYTES];
    uint64_t *const numbers[] = MARK_NUMBERS(out);
    bool *const flags[] = MARK_FLAGS(out);
    uint64_t phase, pool, bits;
    if (!take_letter(&text, MARK_START))
        return false;
    (void)snprintf(id, sizeof(id), "%.*s", BACKUP_ID_TEXT_BYTES - 1, text);
    text += strlen(id);
    if (!backup_id_parse(id, out->id) || !take_letter(&text, '.'))
        return false;
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        if (!take_number(&text, numbers[i]))
            return false;
    if (!take_number(&text, &phase) || !take_number(&text, &pool) || !take_number(&text, &bits) || phase < PHASE_CUT ||
        phase > PHASE_HELD || pool > UINT32_MAX || out->at == 0)
        return false;
    for (size_t i = 0; i < sizeof(flags) / sizeof(flags[0]); i++)
        *flags[i] = (bits >> i & 1) != 0;
    out->phase = (enum phase)phase;
    out->pool = (uint32_t)pool;
    *cursor = text;
    return true;
}

const char *archive__read_wanted(const struct archive_wanted *wanted, struct plan *plan,
                                 char since[BACKUP_ID_TEXT_BYTES], const char **cursor)
{
    *plan = (struct plan){.at = wanted->at_ns, .ranges = wanted->history || wanted->since != NULL};
    *cursor = "";
    since[0] = '\0';
    if (wanted->since != NULL && !read_since(wanted->since, since, plan))
        return "since must be the \"next\" that the last backup's manifest has";
    if (wanted->since != NULL && plan->at != 0 && plan->at <= plan->after)
        return "the time to back up is not later than that of the previous backup";
    if (wanted->cursor != NULL && !read_mark(wanted->cursor, plan, cursor))
        return "the cursor is not a mark of a backup; begin again without one";
    return NULL;
}

const char *archive_wanted_error(const struct archive_wanted *wanted)
{
    struct plan plan;
    char since[BACKUP_ID_TEXT_BYTES];
    const char *cursor;
    return archive__read_wanted(wanted, &plan, since, &cursor);
}
