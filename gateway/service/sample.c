#include "gateway/service/sample.h"

#include <string.h>

#include "gateway/text/parse.h"

/* Reads "7" or "7-9". Returns the comma or the end that follows it, or NULL if it is malformed. */
static const char *read_range(const char *text, const char *end, uint64_t *first, uint64_t *last)
{
    const char *comma = memchr(text, ',', (size_t)(end - text));
    const char *stop = comma != NULL ? comma : end;
    const char *dash = memchr(text, '-', (size_t)(stop - text));
    const char *second = dash != NULL ? dash + 1 : text;
    bool numbers = parse_u64(text, (size_t)((dash != NULL ? dash : stop) - text), first) &&
                   parse_u64(second, (size_t)(stop - second), last);
    return numbers && *first >= 1 && *first <= *last ? stop : NULL;
}

static const char *check_versions(const struct sample *self, const struct sluice_history *history, bool has_from)
{
    if (self->step_ns != 0 || self->event_time || has_from || history->version_to != 0 || self->to_ns != 0)
        return "versions cannot be combined with from, to, step or clock=object";
    uint64_t first, last;
    for (const char *text = self->versions;; text++) {
        text = read_range(text, self->versions_end, &first, &last);
        if (text == NULL)
            return "versions must be a list of version numbers and ascending ranges, such as 1,5,10-20";
        if (text == self->versions_end)
            return NULL;
    }
}

static const char *check_step(const struct sample *self, const struct sluice_history *history, bool has_from)
{
    if (!has_from || history->version_from != 0 || self->to_ns == 0)
        return "step needs from and to, both as times";
    return self->instant_ns > self->to_ns ? "from must not be later than to" : NULL;
}

const char *sample_init(struct sample *self, const struct sluice_history *history, bool has_from, uint64_t step_ns,
                        const char *versions)
{
    *self = (struct sample){
        .versions = versions,
        .versions_end = versions != NULL ? versions + strlen(versions) : NULL,
        .step_ns = step_ns,
        .to_ns = history->time_to_ns,
        .instant_ns = history->time_from_ns,
        .event_time = history->by_object_time,
        /* No version has the time 0, which to a query means that there is no bound. */
        .seeking = step_ns != 0 && history->time_from_ns == 0,
    };
    if (step_ns != 0 && self->event_time && !self->seeking) {
        self->check = SAMPLE_FINDING;
        self->seeking = true;
    }
    if (!sample_active(self))
        return NULL;
    if (history->descending || history->cursor != NULL)
        return "step and versions cannot be combined with order=desc or cursor";
    if (history->label_filter_size > 0)
        return "step and versions cannot be combined with label";
    return versions != NULL ? check_versions(self, history, has_from) : check_step(self, history, has_from);
}

bool sample_active(const struct sample *self)
{
    return self->versions != NULL || self->step_ns != 0;
}

void sample_narrow(const struct sample *self, struct sluice_history *query)
{
    if (self->versions != NULL) {
        (void)read_range(self->versions, self->versions_end, &query->version_from, &query->version_to);
    } else if (self->step_ns != 0) {
        query->limit = 1;
        query->cursor = NULL;
        query->descending = !self->seeking;
        query->values = query->values && !self->seeking;
        query->time_from_ns = self->seeking ? self->instant_ns + self->found : 0;
        query->time_to_ns = self->seeking ? self->to_ns : self->instant_ns;
    }
    if (self->check != SAMPLE_CHECKED) {
        query->descending = true;
        query->time_from_ns = self->check_ns;
        query->time_to_ns = self->instant_ns;
    }
}

static void advance_check(struct sample *self, const struct sluice_answer *answer)
{
    self->seeking = self->check == SAMPLE_FINDING && answer->object_count > 0 &&
                    answer->objects[0].object_time_ns < self->instant_ns;
    self->check = self->seeking ? SAMPLE_CHECKING : SAMPLE_CHECKED;
    self->check_ns = self->seeking ? answer->objects[0].object_time_ns + 1 : 0;
}

/* A grid costs two queries for each version that is sent, however many instants or versions lie between them. */
static bool advance_grid(struct sample *self, const struct sluice_answer *answer)
{
    self->seeking = !self->seeking;
    if (self->seeking) {
        /* Only a query with a start reports that retention has removed the version of an instant. */
        self->found = answer->object_count > 0;
        return !self->found || self->to_ns - self->instant_ns >= self->step_ns;
    }
    if (answer->object_count == 0)
        return false;
    uint64_t changed_ns = self->event_time ? answer->objects[0].object_time_ns : answer->objects[0].time_ns;
    if (changed_ns <= self->instant_ns)
        return false;
    uint64_t steps = (changed_ns - self->instant_ns - 1) / self->step_ns + 1;
    if (steps > (self->to_ns - self->instant_ns) / self->step_ns)
        return false;
    self->instant_ns += steps * self->step_ns;
    return true;
}

bool sample_advance(struct sample *self, const struct sluice_answer *answer)
{
    if (self->check != SAMPLE_CHECKED) {
        advance_check(self, answer);
        return true;
    }
    if (self->step_ns != 0)
        return advance_grid(self, answer);
    if (self->versions == NULL)
        return false;
    const char *comma = memchr(self->versions, ',', (size_t)(self->versions_end - self->versions));
    if (comma != NULL)
        self->versions = comma + 1;
    return comma != NULL;
}
