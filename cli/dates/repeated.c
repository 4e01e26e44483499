#include "cli/dates/repeated.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>

#include "cli/common/cli.h"
#include "cli/dates/date.h"

enum step { FALL, TIE, RISE, STEP_KINDS };

struct hour {
    struct hour *next;
    uint64_t previous_ns, rows, taken;
    uint64_t steps[STEP_KINDS], row_after[STEP_KINDS]; /* how many there are, and where the last one leads */
    bool unpaired;                                     /* the rows do not come in pairs of one time */
};

struct repeated_key {
    UT_hash_handle hh;
    struct hour *hours;
    uint64_t previous_ns;
    uint64_t steps[STEP_KINDS]; /* except within those hours */
    uint64_t earliest_ns;       /* outside them; 0: none */
    char name[];
};

static enum step step_of(uint64_t from, uint64_t to)
{
    return to == from ? TIE : to > from ? RISE : FALL;
}

static struct repeated_key *key_of(struct repeated_hours *self, const char *name)
{
    const size_t size = strlen(name);
    struct repeated_key *key = NULL;
    HASH_FIND(hh, self->keys, name, (unsigned)size, key);
    if (key != NULL)
        return key;
    key = cli_must(calloc(1, sizeof(*key) + size + 1));
    memcpy(key->name, name, size);
    HASH_ADD_KEYPTR(hh, self->keys, key->name, (unsigned)size, key);
    return key;
}

static struct hour *hour_of(struct repeated_key *key, uint64_t wall_ns)
{
    for (struct hour *hour = key->hours; hour != NULL; hour = hour->next)
        if (MAX(hour->previous_ns, wall_ns) - MIN(hour->previous_ns, wall_ns) < DATE_DAY_NS)
            return hour;
    struct hour *hour = cli_must(malloc(sizeof(*hour)));
    *hour = (struct hour){.next = key->hours, .previous_ns = wall_ns};
    key->hours = hour;
    return hour;
}

void repeated_hours_add(struct repeated_hours *self, const char *key, uint64_t wall_ns, bool twice)
{
    struct repeated_key *rows = key_of(self, key);
    struct hour *hour = twice ? hour_of(rows, wall_ns) : NULL;
    if (hour != NULL && hour->rows > 0) {
        const enum step step = step_of(hour->previous_ns, wall_ns);
        hour->steps[step]++;
        hour->row_after[step] = hour->rows;
        hour->unpaired |= (step == TIE) != (hour->rows % 2 == 1);
    } else if (rows->previous_ns != 0) {
        rows->steps[step_of(rows->previous_ns, wall_ns)]++;
    }
    rows->previous_ns = wall_ns;
    if (hour != NULL) {
        hour->previous_ns = wall_ns;
        hour->rows++;
    } else if (rows->earliest_ns == 0 || wall_ns < rows->earliest_ns) {
        rows->earliest_ns = wall_ns;
    }
}

int repeated_hours_next(struct repeated_hours *self, const char *key, uint64_t wall_ns)
{
    struct repeated_key *rows = key_of(self, key);
    struct hour *hour = hour_of(rows, wall_ns);
    const uint64_t *trend = rows->steps[RISE] != rows->steps[FALL] ? rows->steps : hour->steps, row = hour->taken++;
    const bool falls = trend[FALL] > trend[RISE];
    const enum step back = falls ? RISE : FALL;
    if (hour->steps[back] > 0)
        return hour->steps[back] > 1 ? -1 : (row >= hour->row_after[back]) != falls;
    if (hour->steps[TIE] == 0) /* One pass is the first, unless the key's rows begin with it and go on at once. */
        return rows->earliest_ns > hour->previous_ns && rows->earliest_ns - hour->previous_ns <= DATE_HOUR_NS;
    if (4 * rows->steps[TIE] > rows->steps[RISE] + rows->steps[FALL]) /* Equal times are usual, and show nothing. */
        return -1;
    if (!hour->unpaired && hour->rows % 2 == 0)
        return (row % 2 == 1) != falls;
    const bool ends_with_tie = hour->steps[TIE] == 1 && hour->row_after[TIE] == (falls ? 1 : hour->rows - 1);
    return ends_with_tie ? (row >= hour->row_after[TIE]) != falls : -1;
}

void repeated_hours_deinit(struct repeated_hours *self)
{
    struct repeated_key *key = self->keys;
    HASH_CLEAR(hh, self->keys);
    for (struct repeated_key *next; key != NULL; key = next) {
        next = key->hh.next;
        while (key->hours != NULL) {
            struct hour *hour = key->hours;
            key->hours = hour->next;
            free(hour);
        }
        free(key);
    }
}
