/* Each write owes one report from each lambda that watches its key. A call is finished when no report is owed. Debts
 * are counted separately for each number of hops, so a report cannot pay for one of its own ancestors. */
#include "client/call/outcome.h"

#include <stdio.h>
#include <stdlib.h>

#include "core/base/pattern.h"
#include "protocol/lambda/permissions.h"

/* One version of a lambda that can write. */
struct stage {
    const struct map_lambda *lambda, *version;
    struct pattern **patterns; /* by watch; NULL where that is no pattern */
    size_t pattern_count;
};

struct call_stages {
    size_t count;
    struct stage each[];
};

static bool stage_add(struct call_stages *self, const struct map_lambda *lambda, const struct map_lambda *version)
{
    if (version == NULL || version->watch_count == 0 || strcmp(lambda->placement, "all") == 0)
        return true;
    struct pattern **patterns = calloc(version->watch_count, sizeof(struct pattern *));
    if (patterns == NULL)
        return false;
    self->each[self->count++] = (struct stage){lambda, version, patterns, version->watch_count};
    for (size_t i = 0; i < version->watch_count; i++) {
        const struct map_watch *watch = &version->watches[i];
        char error[256];
        if (watch->kind < MAP_WATCH_DELTAS && pattern_compile(watch->kind, watch->pattern, strlen(watch->pattern),
                                                              &patterns[i], error, sizeof(error)) == SLUICE_MEMORY)
            return false;
    }
    return true;
}

struct call_stages *call_stages_create(const struct map *map)
{
    struct call_stages *self = calloc(1, sizeof(*self) + 2 * map->lambda_count * sizeof(struct stage));
    for (size_t i = 0; self != NULL && i < map->lambda_count; i++) {
        const struct map_lambda *lambda = &map->lambdas[i];
        if (!stage_add(self, lambda, lambda) || !stage_add(self, lambda, lambda->canary)) {
            call_stages_destroy(self);
            return NULL;
        }
    }
    return self;
}

void call_stages_destroy(struct call_stages *self)
{
    for (size_t i = 0; self != NULL && i < self->count; i++) {
        for (size_t k = 0; k < self->each[i].pattern_count; k++)
            pattern_destroy(self->each[i].patterns[k]);
        free(self->each[i].patterns);
    }
    free(self);
}

static bool matches(const struct pattern *pattern, const char *key)
{
    return pattern != NULL && pattern_match(pattern, key, strlen(key));
}

static bool watches(const struct stage *stage, const char *key)
{
    const struct map_lambda *canary = stage->lambda->canary;
    if (canary != NULL && (map_key_place(key, strlen(key)) < canary->share) != (stage->version == canary))
        return false;
    for (size_t i = 0; i < stage->version->watch_count; i++)
        if (matches(stage->patterns[i], key))
            return true;
    return false;
}

static bool may_write_under(const struct stage *stage, const char *prefix, size_t size)
{
    const json_t *allowed = json_object_get(stage->version->permissions, "write");
    for (size_t i = 0; i < json_array_size(allowed); i++) {
        const json_t *each = json_array_get(allowed, i);
        const size_t both = size < json_string_length(each) ? size : json_string_length(each);
        if (both == 0 || memcmp(json_string_value(each), prefix, both) == 0)
            return true;
    }
    return stage->version->permissions == NULL;
}

/* Do its permissions let it write a result, or another lambda's event? */
static bool may_contribute(const struct call_stages *stages, const struct stage *stage, const char *result)
{
    bool may = may_write_under(stage, result, strlen(result));
    for (const struct stage *next = stages->each; !may && next < stages->each + stages->count; next++)
        for (size_t i = 0; !may && next != stage && i < next->version->watch_count; i++) {
            size_t size;
            const char *prefix = next->patterns[i] == NULL ? NULL : pattern_prefix(next->patterns[i], &size);
            may = prefix != NULL && may_write_under(stage, prefix, size);
        }
    return may;
}

struct report {
    int kind;
    json_int_t hops;
    const char *lambda, *key, *text;
    bool spent; /* it has paid for a write */
};

/* What a lambda did in an earlier call that got its result. */
enum role {
    ROLE_UNKNOWN, /* it got no event, or its filter skipped it */
    ROLE_SILENT,  /* it finished without a write */
    ROLE_SIDE,    /* it wrote elsewhere, or the result came without it */
    ROLE_PATH,    /* it wrote the result, or an event of a lambda on the path */
};

struct tally {
    const struct call_stages *stages;
    const char *result;
    struct report *reports, *end;
    struct call_outcome outcome;
    bool on_path;           /* side branches do not count */
    const enum role *roles; /* by stage; NULL: there is no precedent */
    const char *silent;     /* an unfinished lambda with ROLE_SILENT */
};

static bool is_on_path(const struct tally *self, const char *lambda)
{
    for (size_t i = 0; i < self->stages->count; i++) {
        const struct stage *stage = &self->stages->each[i];
        if (strcmp(stage->lambda->name, lambda) == 0 &&
            (self->roles != NULL ? self->roles[i] == ROLE_PATH : may_contribute(self->stages, stage, self->result)))
            return true;
    }
    return false;
}

static void await(struct tally *self, const struct stage *stage)
{
    const enum role role = self->roles != NULL ? self->roles[stage - self->stages->each] : ROLE_UNKNOWN;
    if (role == ROLE_SILENT)
        self->silent = stage->lambda->name;
    else if (role != ROLE_SIDE)
        self->outcome.awaited = stage->lambda->name;
}

static void blame(struct tally *self, enum call_reason reason, const char *lambda, const char *key, const char *text)
{
    if (reason <= self->outcome.reason || (self->on_path && !is_on_path(self, lambda)))
        return;
    self->outcome.reason = reason;
    self->outcome.lambda = lambda;
    self->outcome.key = key;
    self->outcome.text = text;
}

static bool pay(struct tally *self, const char *lambda, const char *key, json_int_t hops)
{
    for (struct report *each = self->reports; each < self->end; each++)
        if (!each->spent && each->hops == hops && each->kind <= CALL_DROPPED && each->kind != CALL_TIMER_HANDLED &&
            strcmp(each->key, key) == 0 && strcmp(each->lambda, lambda) == 0) {
            each->spent = true;
            return true;
        }
    return false;
}

/* False: no lambda watches the key. */
static bool follow_write(struct tally *self, const char *key, json_int_t hops)
{
    bool watched = false;
    for (size_t i = 0; i < self->stages->count; i++) {
        const struct stage *stage = &self->stages->each[i];
        const char *name = stage->lambda->name;
        if (!watches(stage, key))
            continue;
        watched = true;
        if (pay(self, name, key, hops) || !may_contribute(self->stages, stage, self->result))
            continue;
        if (stage->lambda->enabled)
            await(self, stage);
        else
            blame(self, REASON_DISABLED, name, key, "");
    }
    return watched;
}

static void take_report(struct tally *self, const struct report *report)
{
    static const enum call_reason reasons[] = {
        [CALL_FILTERED] = REASON_FILTERED, [CALL_SUPERSEDED] = REASON_SUPERSEDED, [CALL_DROPPED] = REASON_OVERLOADED,
        [CALL_REFUSED] = REASON_REFUSED,   [CALL_PARKED] = REASON_FAILED,
    };
    if (report->kind < CALL_HANDLED || report->kind > CALL_PARKED) {
        self->outcome.uncertain = true;
        return;
    }
    blame(self, reasons[report->kind], report->lambda, report->key, report->text);
    if (report->kind == CALL_PUT && strncmp(report->key, self->result, strlen(self->result)) == 0)
        self->outcome.written = true;
    if (report->kind == CALL_PUT || report->kind == CALL_REMOVED)
        (void)follow_write(self, report->key, report->hops + 1);
}

/* `pattern` NULL: with any key. */
static bool has_report(const struct tally *self, const struct stage *stage, int kind, const struct pattern *pattern)
{
    for (const struct report *each = self->reports; each < self->end; each++)
        if (each->kind == kind && strcmp(each->lambda, stage->lambda->name) == 0 &&
            (pattern == NULL || matches(pattern, each->key)))
            return true;
    return false;
}

/* A fan-in that has only some of its inputs runs at its timeout. Its registration is "fan-in TIMEOUT INPUTS", and
 * follows the watches of those inputs. */
static void follow_fan_in(struct tally *self, const struct stage *stage, size_t index)
{
    char *rest;
    const uint64_t timeout_ns = strtoull(stage->version->watches[index].pattern + strlen("fan-in"), &rest, 10);
    const uint64_t inputs = strtoull(rest, NULL, 10);
    uint64_t present = 0;
    for (size_t back = 1; back <= inputs && back <= index; back++)
        present += has_report(self, stage, CALL_HANDLED, stage->patterns[index - back]);
    if (present == 0 || present == inputs || has_report(self, stage, CALL_TIMER_HANDLED, NULL))
        return;
    await(self, stage);
    if (timeout_ns > self->outcome.fan_in_ns)
        self->outcome.fan_in_ns = timeout_ns;
}

/* The caller frees self->reports. False: no memory. */
static bool read_reports(struct tally *self, json_t *reports)
{
    self->reports = self->end = calloc(json_object_size(reports) + 1, sizeof(*self->reports));
    if (self->reports == NULL)
        return false;
    for (void *at = json_object_iter(reports); at != NULL; at = json_object_iter_next(reports, at)) {
        struct report *next = self->end;
        if (json_unpack(json_object_iter_value(at), "{s:i, s:I, s:s, s:s, s:s}", "kind", &next->kind, "hops",
                        &next->hops, "lambda", &next->lambda, "key", &next->key, "text", &next->text) == 0 &&
            next->hops <= UINT32_MAX)
            self->end++;
        else
            self->outcome.uncertain = true;
    }
    return true;
}

static struct call_outcome evaluate(struct tally self, json_t *reports, const char *key)
{
    const struct call_stages *stages = self.stages;
    if (stages == NULL || !read_reports(&self, reports))
        return (struct call_outcome){.uncertain = true};
    if (!follow_write(&self, key, 0) && self.end == self.reports)
        self.outcome.reason = REASON_UNWATCHED;
    for (const struct report *each = self.reports; each < self.end; each++)
        take_report(&self, each);
    /* A branch's failure is reported without waiting for the fan-in to notice it. */
    for (size_t i = 0; i < stages->count && self.outcome.reason < REASON_REFUSED; i++) {
        const struct map_lambda *version = stages->each[i].version;
        for (size_t k = 0; k < version->watch_count; k++)
            if (map_watch_is_fan_in(version->watches[k].kind, version->watches[k].pattern))
                follow_fan_in(&self, &stages->each[i], k);
    }
    /* A lambda that ignored the events of the path may be there for those that the path filters out. */
    if (self.outcome.awaited == NULL && self.outcome.reason <= REASON_FILTERED)
        self.outcome.awaited = self.silent;
    free(self.reports);
    return self.outcome;
}

struct call_outcome call_outcome_of(const struct call_stages *stages, json_t *reports, const char *key,
                                    const char *result)
{
    return evaluate((struct tally){.stages = stages, .result = result}, reports, key);
}

/* --- Precedents --- */

static bool is_write(const struct report *report)
{
    return report->kind == CALL_PUT || report->kind == CALL_REMOVED;
}

static enum role role_off_path(const struct tally *self, const struct stage *stage, const char *key)
{
    bool reached = watches(stage, key);
    for (const struct report *each = self->reports; !reached && each < self->end; each++)
        reached = is_write(each) && watches(stage, each->key);
    if (!reached || has_report(self, stage, CALL_FILTERED, NULL))
        return ROLE_UNKNOWN;
    return has_report(self, stage, CALL_HANDLED, NULL) && !has_report(self, stage, CALL_PUT, NULL) ? ROLE_SILENT
                                                                                                   : ROLE_SIDE;
}

static bool leads_to_result(const struct tally *self, const enum role *roles, const struct report *write)
{
    bool leads = write->kind == CALL_PUT && strncmp(write->key, self->result, strlen(self->result)) == 0;
    for (size_t i = 0; !leads && i < self->stages->count; i++)
        leads = roles[i] == ROLE_PATH && watches(&self->stages->each[i], write->key);
    return leads;
}

/* False: the path is complete. */
static bool extend_path(const struct tally *self, enum role *roles)
{
    bool extended = false;
    for (struct report *each = self->reports; each < self->end; each++) {
        if (each->spent || !is_write(each) || !leads_to_result(self, roles, each))
            continue;
        extended = each->spent = true;
        for (size_t i = 0; i < self->stages->count; i++)
            if (strcmp(self->stages->each[i].lambda->name, each->lambda) == 0)
                roles[i] = ROLE_PATH;
    }
    return extended;
}

/* NULL: the reports show no path from the key to a result, or there is no memory. */
static enum role *roles_create(const struct call_stages *stages, const struct call_trace *precedent, const char *result)
{
    struct tally self = {.stages = stages, .result = result};
    enum role *roles = calloc(stages->count + 1, sizeof(*roles));
    bool connected = false;
    if (roles != NULL && read_reports(&self, precedent->reports)) {
        for (size_t i = 0; i < stages->count; i++)
            roles[i] = role_off_path(&self, &stages->each[i], precedent->key);
        while (extend_path(&self, roles))
            continue;
        for (size_t i = 0; i < stages->count; i++)
            connected |= roles[i] == ROLE_PATH && watches(&stages->each[i], precedent->key);
    }
    free(self.reports);
    if (connected)
        return roles;
    free(roles);
    return NULL;
}

struct call_outcome call_outcome_on_path(const struct call_stages *stages, const struct call_trace *call,
                                         const struct call_trace *precedent, const char *result)
{
    enum role *roles = stages != NULL && precedent != NULL ? roles_create(stages, precedent, result) : NULL;
    const struct tally tally = {.stages = stages, .result = result, .on_path = true, .roles = roles};
    const struct call_outcome outcome = evaluate(tally, call->reports, call->key);
    free(roles);
    return outcome;
}
