/* Tells a caller why there is no result. A lambda's name, keys and errors are only for those who own it. */
#include <stdio.h>
#include <stdlib.h>

#include "client/call/call__.h"
#include "protocol/lambda/options/permissions.h"

#define DETAIL_BYTES 4096U /* room for a key and a traceback */

static const struct {
    const char *name;
    enum sluice_status status;
    const char *before_key, *after_key; /* without the second, the first is the whole message */
} reasons[] = {
    [REASON_NO_RESULT] = {"no_result", SLUICE_UNPROCESSABLE,
                          "the pipeline has finished without a put under the result prefix", NULL},
    [REASON_UNWATCHED] = {"no_result", SLUICE_UNPROCESSABLE, "no lambda that can write watches the key", NULL},
    [REASON_UNKNOWN] = {"unknown", SLUICE_UNPROCESSABLE,
                        "there is no result, and the nodes cannot tell whether every stage has run", NULL},
    [REASON_FILTERED] = {"skipped", SLUICE_UNPROCESSABLE, "skipped", ", which does not pass its filter"},
    [REASON_SUPERSEDED] = {"skipped", SLUICE_UNPROCESSABLE, "skipped", " for a newer version (order latest)"},
    [REASON_DISABLED] = {"disabled", SLUICE_UNPROCESSABLE, "has not handled", ", because it is disabled"},
    [REASON_UNLOADED] = {"disabled", SLUICE_UNPROCESSABLE, "has not handled", ", because it has failed to load"},
    [REASON_OVERLOADED] = {"overloaded", SLUICE_BUSY, "dropped", ", because its queue is full"},
    [REASON_REFUSED] = {"failed", SLUICE_UNPROCESSABLE, "could not write", ""},
    [REASON_FAILED] = {"failed", SLUICE_UNPROCESSABLE, "failed on", ""},
    [REASON_GONE] = {"gone", SLUICE_GONE, "the pipeline has run, but the result's pool does not have its result", NULL},
};

static bool owns(const struct call *self, const char *name)
{
    if (name == NULL || self->grants == NULL)
        return name != NULL;
    const struct map_lambda *lambda = map_lambda_find(self->calls->client->map, name);
    /* The name may have belonged to another team's lambda. */
    return lambda != NULL && lambda->registered_ns < self->time && grants_own_lambda(self->grants, lambda);
}

static void describe(const struct call *self, const struct call_outcome *outcome, char *out, size_t size)
{
    const char *before = reasons[outcome->reason].before_key, *after = reasons[outcome->reason].after_key;
    if (outcome->reason == REASON_OVERLOADED && self->abandoned)
        after = ", because the caller has closed its connection";
    if (after == NULL)
        (void)snprintf(out, size, "%s", before);
    else if (owns(self, outcome->lambda))
        (void)snprintf(out, size, "lambda %s %s %s%s%s%s", outcome->lambda, before, outcome->key, after,
                       outcome->text[0] != '\0' ? ": " : "", outcome->text);
    else
        (void)snprintf(out, size, "a lambda %s an object%s; only its admins get the details", before, after);
}

static void answer(struct call *self, enum sluice_status status, const char *reason, const char *lambda,
                   const char *detail)
{
    json_t *document = json_pack("{s:s, s:s*}", "reason", reason, "lambda", owns(self, lambda) ? lambda : NULL);
    char *json = json_dumps(document, JSON_COMPACT);
    call__answer(self, &(struct sluice_answer){.status = status,
                                               .detail = detail,
                                               .json = json,
                                               .at_ns = self->calls->client->seen_time,
                                               .retry_after_ms = status == SLUICE_BUSY ? 1000 : 0});
    free(json);
    json_decref(document);
}

void call_failure__report(struct call *self, const struct call_outcome *outcome)
{
    char detail[DETAIL_BYTES];
    describe(self, outcome, detail, sizeof(detail));
    answer(self, reasons[outcome->reason].status, reasons[outcome->reason].name, outcome->lambda, detail);
}

const struct call_stages *call_failure__stages(struct calls *calls)
{
    if (calls->stages == NULL || calls->stages_map != calls->client->maps_taken) {
        call_stages_destroy(calls->stages);
        calls->stages = call_stages_create(calls->client->map);
        calls->stages_map = calls->client->maps_taken;
    }
    return calls->stages;
}

struct call_outcome call_failure__outcome(const struct call *self)
{
    const struct call_retry retry = {self->labels, self->time};
    return call_outcome_of(call_failure__stages(self->calls), self->reports, self->key, self->replayed ? &retry : NULL,
                           self->prefix);
}

/* An unfinished lambda may still write the result, so an earlier failure is not the reason. */
void call_failure__timeout(struct call *self)
{
    const struct call_outcome outcome = call_failure__outcome(self);
    const bool named = owns(self, outcome.awaited);
    const bool blamed = outcome.lambda != NULL;
    char detail[DETAIL_BYTES];
    const size_t size = (size_t)snprintf(
        detail, sizeof(detail), "the write was applied, but %s%s had not finished at the timeout%s",
        named ? "lambda " : "the pipeline", named ? outcome.awaited : "", blamed ? "; before that, " : "");
    if (blamed)
        describe(self, &outcome, detail + size, sizeof(detail) - size);
    else if (named)
        (void)snprintf(detail + size, sizeof(detail) - size, "; \"sluice lambda get %s\" shows what it waits for",
                       outcome.awaited);
    answer(self, SLUICE_DEADLINE, "timeout", outcome.awaited, detail);
}
