#include "protocol/series/steps.h"

#include <stdlib.h>
#include <string.h>

#include "protocol/text/duration.h"

bool step_length_parse(const char *text, struct step_length *out)
{
    *out = (struct step_length){0};
    if (strpbrk(text, "wy") == NULL && duration_parse(text, DURATION_NEEDS_UNIT, &out->ns))
        return out->ns != 0;
    char *unit = NULL;
    const long count = strtol(text, &unit, 10);
    if (count < 1 || count > UINT16_MAX)
        return false;
    unit += strspn(unit, " ");
    out->weeks = strcmp(unit, "w") == 0;
    out->months = (uint32_t)count * (strcmp(unit, "y") == 0 ? 12U : strcmp(unit, "mo") == 0);
    const uint64_t days = out->weeks ? 7 * (uint64_t)count : 30 * (uint64_t)out->months;
    if (__builtin_mul_overflow(days, STEP_DAY_S * UINT64_C(1000000000), &out->ns))
        out->ns = UINT64_MAX;
    return days != 0;
}

const char *step_options_set_resets(struct step_options *self, const char *text)
{
    self->has_resets = text != NULL;
    if (text != NULL && !counter_resets_parse(text, &self->resets))
        return "resets must be " COUNTER_RESETS_EXPECTED;
    if (self->increase && self->states)
        return "give either increase or states";
    return text != NULL && !self->increase ? "resets needs increase" : NULL;
}
