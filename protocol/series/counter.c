#include "protocol/series/counter.h"

#include <math.h>
#include <string.h>

bool counter_resets_parse(const char *text, enum counter_resets *out)
{
    static const char *const names[] = {
        [COUNTER_AUTO] = "auto", [COUNTER_ALWAYS] = "always", [COUNTER_NEVER] = "never"};
    for (*out = COUNTER_AUTO; *out <= COUNTER_NEVER; (*out)++)
        if (strcmp(text, names[*out]) == 0)
            return true;
    return false;
}

static bool is_near(double number, double reference)
{
    return reference > 0 && fabs(number - reference) <= reference / 10;
}

bool counter_is_unconfirmed(const struct counter *self)
{
    const double *recent = self->recent;
    if (self->resets != COUNTER_AUTO)
        return false;
    if (self->at_zero != 0)
        return recent[0] > 0 && (recent[1] == 0 || is_near(recent[1], recent[0]));
    return self->jumped != 0 && !is_near(recent[0], recent[1]) && is_near(recent[2], recent[1]);
}

bool counter_retracts(const struct counter *self, double number)
{
    return self->at_zero == 0 && counter_is_unconfirmed(self) && is_near(number, self->recent[1]);
}

/* Rule 5: what a move adds besides its difference; 0: the rule does not apply. `before` precedes `from`, or is 0. */
static double register_carry(double before, double from, double to)
{
    const double rise = before != 0 ? from - before : 0, reach = fmax(256, 4 * rise);
    const bool is_signed = from < 0 || to < 0;
    const double largest = is_signed ? 2 * fmax(fmax(from, to), -1 - fmin(from, to)) : from;
    const double range = largest < 0x1p16 ? 0x1p16 : 0x1p32;
    if (from != trunc(from) || to != trunc(to) || largest >= range)
        return 0;
    if (from < 0)
        return rise > 0 && -from > reach && to >= 0 && to <= -from / 10 ? from : 0;
    const bool wraps = is_signed ? from - to > range / 2 : range - from <= reach && range - from + to <= range / 4;
    return wraps ? range : 0;
}

/* False: rule 5 has no part in this number's tally. */
static bool judge_register(const struct counter *self, double number, struct counter_tally *out)
{
    const double *recent = self->recent, *older = self->at_zero != 0 ? recent : recent + 1;
    const double previous = self->at_zero != 0 ? 0 : recent[0];
    const double carried = register_carry(older[1], older[0], previous);
    if (carried != 0 && fabs(number - older[0]) <= fabs(older[0]) / 10) {
        *out = (struct counter_tally){number - previous - carried, .glitches = 1};
        return true;
    }
    const double carry = register_carry(older[0], previous, number);
    *out = (struct counter_tally){number - previous + carry, .resets = carry < 0};
    return carry != 0 || (carried != 0 && self->at_zero != 0);
}

/* A fall to 0 adds nothing either way, so it is judged when the counter moves again. */
static struct counter_tally judge_after_zero(const struct counter *self, double number)
{
    const double *recent = self->recent;
    if (counter_is_unconfirmed(self) && is_near(number, recent[0]))
        return (struct counter_tally){number - recent[0], .glitches = 1};
    return (struct counter_tally){number, .resets = number > 0 && recent[0] > 0, .glitches = number < 0};
}

struct counter_tally counter_judge(const struct counter *self, double number)
{
    const double previous = self->at_zero != 0 ? 0 : self->recent[0];
    const struct counter_tally reset = {number, .resets = 1};
    if (self->numbers == 0)
        return (struct counter_tally){0};
    if (counter_retracts(self, number))
        return (struct counter_tally){number - self->recent[1], .glitches = 1};
    struct counter_tally tally;
    if (self->resets == COUNTER_AUTO && judge_register(self, number, &tally))
        return tally;
    if (self->resets == COUNTER_AUTO && self->at_zero != 0)
        return judge_after_zero(self, number);
    if (number >= previous || self->resets == COUNTER_NEVER)
        return (struct counter_tally){.increase = number - previous};
    if (self->resets == COUNTER_ALWAYS)
        return reset;
    if (number < 0 || is_near(number, previous))
        return (struct counter_tally){number - previous, .glitches = 1};
    return number == 0 ? (struct counter_tally){0} : reset;
}

void counter_append(struct counter *self, double number)
{
    const bool differs = number != 0 && number != self->recent[0];
    self->jumped = differs && self->numbers > 0 && self->at_zero == 0;
    self->at_zero = number == 0;
    self->numbers = self->numbers == 0 ? 1 : 2;
    if (differs) {
        memmove(self->recent + 1, self->recent, 2 * sizeof(number));
        self->recent[0] = number;
    }
}

bool counter_prepend(struct counter *self, double number)
{
    const size_t known = self->recent[0] == 0 ? 0 : self->recent[1] == 0 ? 1 : 2;
    const bool differs = number != 0 && (known == 0 || number != self->recent[known - 1]);
    if (self->numbers == 0)
        self->at_zero = number == 0;
    else if (self->numbers == 1)
        self->jumped = differs && self->at_zero == 0;
    self->numbers = self->numbers == 0 ? 1 : 2;
    if (differs)
        self->recent[known] = number;
    return self->resets == COUNTER_AUTO && self->recent[2] == 0;
}
