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

#define SITE_NUMBERS(site)                                                                                             \
    {                                                                                                                  \
        &(site).holds_epoch, &(site).holds, &(site).windows_cut, &(site).window_pools, &(site).cut, &(site).hold,      \
            &(site).listed                                                                                             \
    }

/* A mark: numbers in hex, and the cursor. Whoever sends another one gets another stream, which the ends' counts show.
 */
void archive__write_mark(const struct archive_writer *self, char out[MARK_BYTES_MAX])
{
    const struct plan *plan = &self->plan;
    char id[BACKUP_ID_TEXT_BYTES];
    backup_id_text(plan->id, id);
    char history[40] = "";
    if (plan->changed != 0)
        snprintf(history, sizeof(history), "h%llx.%llx.", (unsigned long long)plan->history,
                 (unsigned long long)plan->changed);
    char sent[24] = "";
    if (plan->sent != 0)
        snprintf(sent, sizeof(sent), "s%llx.", (unsigned long long)plan->sent);
    char pools[48] = "";
    if (plan->by_pool)
        snprintf(pools, sizeof(pools), "p%llx.%llx.n%s", (unsigned long long)plan->since, (unsigned long long)plan->gap,
                 plan->past ? "t" : "");
    const uint64_t *const site[] = SITE_NUMBERS(plan->site);
    size_t size = 0;
    if (plan->format_9)
        out[size++] = 'k';
    if (plan->site.tags_from != 0)
        size +=
            (size_t)snprintf(out + size, MARK_BYTES_MAX - size, "q%llx.%llx.%llx.%s",
                             (unsigned long long)plan->site.waiting_cut, (unsigned long long)plan->site.waiting_pools,
                             (unsigned long long)plan->site.tags_from, plan->site.fans_in ? "i" : "");
    if (plan->site.pinned_pools != 0 || plan->site.pinned[0] != '\0')
        size += (size_t)snprintf(out + size, MARK_BYTES_MAX - size, "r%llx.%llx.%llx.%s",
                                 (unsigned long long)plan->site.pinned_cut, (unsigned long long)plan->site.pinned_pools,
                                 (unsigned long long)plan->site.pinned_at, plan->site.pinned);
    for (size_t i = 0; plan->site.wanted && i < sizeof(site) / sizeof(site[0]); i++)
        size += (size_t)snprintf(out + size, MARK_BYTES_MAX - size, "%s%llx.", i == 0 ? "w" : "",
                                 (unsigned long long)*site[i]);
    snprintf(out + size, MARK_BYTES_MAX - size, "%s%s%s%s.%llx.%llx.%llx.%llx.%llx.%llx.%x.%x.%x.%s", pools, sent,
             history, id, (unsigned long long)plan->at, (unsigned long long)plan->cut, (unsigned long long)plan->after,
             (unsigned long long)plan->number, (unsigned long long)plan->records, (unsigned long long)plan->bytes,
             (unsigned)plan->phase, (unsigned)plan->ranges, (unsigned)plan->pool,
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

static bool take_pinned(const char **text, struct site_plan *out)
{
    if (!take_number(text, &out->pinned_cut) || !take_number(text, &out->pinned_pools) ||
        !take_number(text, &out->pinned_at))
        return false;
    const size_t size = strspn(*text, "0123456789abcdef.");
    if (size >= sizeof(out->pinned))
        return false;
    memcpy(out->pinned, *text, size);
    *text += size;
    return true;
}

/* `cursor` points to the phase's within the text. */
static bool read_mark(const char *text, struct plan *out, const char **cursor)
{
    char id[BACKUP_ID_TEXT_BYTES];
    uint64_t phase, ranges, pool;
    *out = (struct plan){.format_9 = take_letter(&text, 'k')};
    if (take_letter(&text, 'q') &&
        !(take_number(&text, &out->site.waiting_cut) && take_number(&text, &out->site.waiting_pools) &&
          take_number(&text, &out->site.tags_from)))
        return false;
    out->site.fans_in = take_letter(&text, 'i');
    if (take_letter(&text, 'r') && !take_pinned(&text, &out->site))
        return false;
    out->site.wanted = take_letter(&text, 'w');
    uint64_t *const site[] = SITE_NUMBERS(out->site);
    for (size_t i = 0; out->site.wanted && i < sizeof(site) / sizeof(site[0]); i++)
        if (!take_number(&text, site[i]))
            return false;
    out->by_pool = take_letter(&text, 'p');
    if (out->by_pool && !(take_number(&text, &out->since) && take_number(&text, &out->gap) && take_letter(&text, 'n')))
        return false;
    out->past = take_letter(&text, 't');
    if (take_letter(&text, 's') && !take_number(&text, &out->sent))
        return false;
    if (take_letter(&text, 'h') && !(take_number(&text, &out->history) && take_number(&text, &out->changed)))
        return false;
    (void)snprintf(id, sizeof(id), "%.*s", BACKUP_ID_TEXT_BYTES - 1, text);
    text += strlen(id);
    if (!backup_id_parse(id, out->id) || !take_letter(&text, '.'))
        return false;
    uint64_t *const numbers[] = {&out->at,    &out->cut, &out->after, &out->number, &out->records,
                                 &out->bytes, &phase,    &ranges,     &pool};
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++)
        if (!take_number(&text, numbers[i]))
            return false;
    if (phase < PHASE_CUT || phase > (out->site.wanted ? PHASE_PINNED : PHASE_POOL) || ranges > 1 ||
        pool > UINT32_MAX || out->at == 0)
        return false;
    out->phase = (enum phase)phase;
    out->ranges = ranges == 1;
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
    plan->format_9 = plan->site.wanted = true;
    plan->site.tags_from = wanted->lambdas;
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
