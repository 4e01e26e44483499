/* Readings that are punctual, delayed, repeated, imported, corrected and withdrawn. Several threads do this at once. */
#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/platform/threads.h"
#include "tests/sim/results/results.h"

constexpr uint64_t HISTORY_TICKS = 30; /* the age of the oldest reading that changes */

static struct row draw_reading(const char *key, uint64_t ticks_max)
{
    const uint64_t now = (SIM_EPOCH_NS + sim.now) / TICK_OF_READINGS_NS;
    struct row row = {.time_ns = (now - draw_below(ticks_max)) * TICK_OF_READINGS_NS,
                      .value = 1 + (int64_t)draw_below(99)};
    (void)snprintf(row.key, sizeof(row.key), "%s", key);
    return row;
}

static void tell(const char *what, const struct row *row)
{
    sim.totals.readings++;
    sim_say("%s %s at %" PRId64 ": %" PRId64, what, row->key, ms_of(row->time_ns), row->value);
}

/* Most corrections and withdrawals are meant to hit a reading. */
static struct row draw_target(const struct rows *sent, const char *key)
{
    struct row row = draw_reading(key, HISTORY_TICKS);
    if (sent->count == 0 || one_in(4))
        return row;
    const struct row *target = &sent->items[sent->count - 1 - draw_below(1 + draw_below(sent->count))];
    memcpy(row.key, target->key, sizeof(row.key));
    row.time_ns = target->time_ns;
    return row;
}

static void import(struct rows *sent, const char *key, bool replaces)
{
    struct rows rows = {};
    for (uint64_t left = 1 + draw_below(4); left > 0; left--) {
        const struct row row = replaces ? draw_target(sent, key) : draw_reading(key, HISTORY_TICKS);
        tell(replaces ? "replace" : "import", &row);
        rows_add(&rows, row);
        rows_add(sent, row);
    }
    for (uint64_t left = one_in(8) ? 2 : 1; left > 0; left--)
        calls_import(&rows, replaces);
    rows_free(&rows);
}

static void withdraw(const struct rows *sent, const char *key)
{
    struct row row = draw_target(sent, key);
    row.value = one_in(2) ? 0 : (int64_t)draw_below(HISTORY_TICKS);
    tell("withdraw, with so many further ticks,", &row);
    calls_withdraw(row.key, row.time_ns, row.time_ns + (uint64_t)row.value * TICK_OF_READINGS_NS);
}

static void put(struct rows *sent, struct row row)
{
    tell("put", &row);
    rows_add(sent, row);
    calls_put(&row);
}

void sensors_run(uint64_t until)
{
    static const char *const keys[] = {"raw/a", "raw/a", "raw/b", "tags/a", "tags/b"};
    const uint64_t kinds = random_next(&sim.random); /* a bit for each that this sensor has */
    const uint64_t pause_ns = (50 + draw_below(400)) * NS_PER_MS;
    struct rows sent = {};
    while (sim.now < until) {
        const char *key = keys[draw_below(sizeof(keys) / sizeof(*keys))];
        const uint64_t kind = draw_below(8);
        if (kind >= 6 || (kinds >> 2 * kind & 3) == 0)
            put(&sent, draw_reading(key, 1));
        else if (kind == 0)
            put(&sent, draw_reading(key, HISTORY_TICKS));
        else if (kind == 1 && sent.count > 0)
            put(&sent, sent.items[draw_below(sent.count)]);
        else if (kind == 2)
            withdraw(&sent, key);
        else
            import(&sent, key, kind != 3);
        sim_thread_sleep(one_in(3) ? 0 : draw_below(pause_ns));
    }
    rows_free(&sent);
}
