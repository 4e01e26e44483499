#include "gateway/service/data/data.h"

#include "api/sluice_large.h"
#include "client/objects/range.h"
#include "client/objects/reads.h"
#include "client/objects/steps.h"
#include "core/base/text.h"
#include "gateway/service/admin/mirrors.h"
#include "gateway/service/backup/backups.h"
#include "gateway/service/data/series.h"
#include "gateway/service/quota_rates.h"
#include "gateway/service/rules.h"
#include "gateway/service/times.h"

static bool valid(struct service_call *call, const char *error)
{
    return error == NULL || service_refuse(call, SLUICE_INVALID, "%s", error);
}

bool service_allow_key(struct service_call *call, const char *key, size_t size)
{
    const char *error = text_key_error(key, size);
    if (error != NULL)
        return service_refuse(call, SLUICE_INVALID, "the key is malformed: %s", error);
    return service_authorize(call, PARAMETER_KEY, key, size);
}

static bool allow_prefix(struct service_call *call, const char *prefix, size_t size)
{
    return valid(call, rules_prefix(size)) && service_authorize(call, PARAMETER_PREFIX, prefix, size);
}

/* Says in which element of a list the refusal lies. */
static bool refused_in(struct service_call *call, const char *list, size_t index)
{
    return service_refuse(call, call->status, "%s[%zu]: %s", list, index, call->why);
}

/* Completes the request's `call`, or answers with the refusal. */
static bool proceed(struct service_call *call, bool allowed, struct sluice_call *out, sluice_done done, void *arg)
{
    if (allowed)
        *out = call->store;
    else
        service_fail(call, done, arg);
    return allowed;
}

bool service_allow_operation(struct service_call *call, const struct sluice_operation *operation, uint64_t bytes_max)
{
    if (!service_allow_key(call, operation->key, operation->key_size) || !valid(call, rules_operation(operation)))
        return false;
    return operation->data_size <= bytes_max ||
           service_refuse(call, SLUICE_TOO_LARGE, "the value is larger than the limit of %llu bytes",
                          (unsigned long long)bytes_max);
}

static bool allow_write(struct service_call *call, const struct sluice_write *write, const char *upload)
{
    const struct service *service = call->service;
    uint64_t bytes_max = upload != NULL ? service->object_bytes_max : service->options->value_bytes_max;
    if (!valid(call, rules_write(write)) || (upload != NULL && !valid(call, rules_upload(upload))))
        return false;
    for (size_t i = 0; i < write->operation_count; i++)
        if (!service_allow_operation(call, &write->operations[i], bytes_max))
            return call->operation->scope == SCOPE_EACH && refused_in(call, "operations", i);
    return true;
}

static void written(void *arg, const struct sluice_answer *answer)
{
    struct service_call *call = arg;
    times_warn_if_late(call, answer);
    call->done(call->arg, answer);
}

void service_write(struct service_call *call, struct sluice_write *write, const char *upload, sluice_done done,
                   void *arg)
{
    if (!proceed(call, allow_write(call, write, upload), &write->call, done, arg))
        return;
    write->subject = auth_subject_name(call->subject);
    call->done = done;
    call->arg = arg;
    if (upload != NULL)
        sluice_upload_commit(call->service->client, upload, write, written, call);
    else if (call->operation->scope == SCOPE_TARGET && write->operations->kind == SLUICE_PATCH &&
             write->operations->codec == SLUICE_CODEC_APPEND)
        sluice_append(call->service->client, write, call->service->object_bytes_max, written, call);
    else
        sluice_write(call->service->client, write, written, call);
}

static bool allow_source(struct service_call *call, const struct sluice_copy *copy)
{
    const char *why = text_key_error(copy->source, copy->source_size);
    if (why != NULL)
        return service_refuse(call, SLUICE_INVALID, "the key of the copy's source is malformed: %s", why);
    if (copy->epoch != 0 && copy->version == 0)
        return service_refuse(call, SLUICE_INVALID, "the epoch of the source belongs to a version, which is missing");
    enum sluice_status status = auth_key(call->subject, AUTH_READ, copy->source, copy->source_size, &why);
    audit_target(call, copy->source, copy->source_size, status != SLUICE_OK);
    if (status != SLUICE_OK)
        return service_refuse(call, status, "the source of the copy: %s", why);
    call->store.admin |= auth_internal(copy->source, copy->source_size);
    return quotas__charge(call, PARAMETER_KEY, copy->source, copy->source_size);
}

void service_copy(struct service_call *call, struct sluice_write *write, struct sluice_copy *copy, sluice_done done,
                  void *arg)
{
    if (!proceed(call, allow_write(call, write, NULL) && allow_source(call, copy), &write->call, done, arg))
        return;
    write->subject = auth_subject_name(call->subject);
    call->done = done;
    call->arg = arg;
    copy->bytes_max = call->service->object_bytes_max;
    sluice_copy(call->service->client, write, copy, written, call);
}

void service_get(struct service_call *call, struct sluice_get *get, sluice_done done, void *arg)
{
    bool allowed = service_allow_key(call, get->key, get->key_size) && valid(call, rules_get(get));
    if (!proceed(call, allowed, &get->call, done, arg))
        return;
    if (get->version == 0 && mirrors__clock(call))
        mirrors__get(call, get, done, arg);
    else
        sluice_get(call->service->client, get, done, arg);
}

void service_list(struct service_call *call, struct sluice_list *list, sluice_done done, void *arg)
{
    bool allowed = allow_prefix(call, list->prefix, list->prefix_size) && valid(call, rules_list(list));
    if (!proceed(call, allowed, &list->call, done, arg))
        return;
    if (mirrors__clock(call))
        mirrors__list(call, list, done, arg);
    else
        sluice_list(call->service->client, list, done, arg);
}

void service_history(struct service_call *call, struct sluice_history *history, sluice_done done, void *arg)
{
    const uint64_t known = service_number(call, "known");
    const bool allowed =
        service_allow_key(call, history->key, history->key_size) &&
        (known == 0 || history->by_object_time ||
         service_refuse(call, SLUICE_INVALID, "known needs clock=object; by commit timestamp, give to"));
    if (!proceed(call, allowed, &history->call, done, arg))
        return;
    if (known != 0)
        sluice__history_known(call->service->client, history, known, done, arg);
    else
        sluice_history(call->service->client, history, done, arg);
}

void service_range(struct service_call *call, struct sluice_range *range, const struct range_filter *filter,
                   sluice_done done, void *arg)
{
    if (proceed(call, allow_prefix(call, range->prefix, range->prefix_size), &range->call, done, arg))
        sluice__range_where(call->service->client, range, filter, done, arg);
}

void service_series(struct service_call *call, struct sluice_series *series, const struct step_options *options,
                    sluice_done done, void *arg)
{
    const bool allowed = (series->prefix ? allow_prefix : service_allow_key)(call, series->key, series->key_size);
    if (proceed(call, allowed, &series->call, done, arg))
        sluice__series_with(call->service->client, series, options, done, arg);
}

static bool allow_snapshot(struct service_call *call, const struct sluice_snapshot *snapshot)
{
    if (!valid(call, rules_snapshot(snapshot)))
        return false;
    for (size_t i = 0; i < snapshot->key_count; i++)
        if (!service_allow_key(call, snapshot->keys[i], snapshot->key_sizes[i]))
            return refused_in(call, "keys", i);
    for (size_t i = 0; i < snapshot->prefix_count; i++)
        if (!allow_prefix(call, snapshot->prefixes[i], snapshot->prefix_sizes[i]))
            return refused_in(call, "prefixes", i);
    return true;
}

void service_snapshot(struct service_call *call, struct sluice_snapshot *snapshot, sluice_done done, void *arg)
{
    if (!proceed(call, allow_snapshot(call, snapshot), &snapshot->call, done, arg))
        return;
    if (mirrors__clock(call))
        mirrors__snapshot(call, snapshot, done, arg);
    else
        sluice_snapshot(call->service->client, snapshot, done, arg);
}

static bool flag_or(const struct service_call *call, const char *name, bool otherwise)
{
    return json_object_get(call->arguments, name) != NULL ? service_flag(call, name) : otherwise;
}

/* A backup has all that the caller may read, and is an image if that is everything. A request with `site` or
 * `whole_site` leaves the lambdas out by not naming them, and one with `site` the mirrors too. */
bool service_read_backup(struct service_call *call, struct archive_wanted *out)
{
    const char *why = NULL, *since = service_text(call, "since");
    const bool admin = auth_everything(call->subject, AUTH_ADMIN, &why) == SLUICE_OK;
    const bool unnamed = admin && !service_flag(call, "site");
    *out = (struct archive_wanted){.at_ns = service_number(call, "at"),
                                   .history = since == NULL && flag_or(call, "history", true),
                                   .since = since,
                                   .cursor = service_text(call, "cursor"),
                                   .lambdas = flag_or(call, "lambdas", unnamed && !service_flag(call, "whole_site")),
                                   .mirrors = flag_or(call, "mirrors", unnamed),
                                   .tokens = flag_or(call, "tokens", unnamed)};
    const bool has_all = admin && out->at_ns == 0 && (out->history || since != NULL) && out->lambdas && out->mirrors &&
                         out->tokens && flag_or(call, "image", true) && service_number(call, "format") == 0;
    const char *token = out->cursor != NULL ? out->cursor : since;
    out->image = token != NULL ? image_owns_token(token) : has_all && image_is_supported(call->service->client);
    if (out->image && !admin)
        return service_refuse(call, auth_everything(call->subject, AUTH_ADMIN, &why),
                              "continuing an image needs the admin role: %s", why);
    if (out->image && out->cursor == NULL && !has_all)
        return service_refuse(call, SLUICE_GONE,
                              "a backup that leaves something out cannot continue an image; make a full backup");
    if (!valid(call,
               out->image ? image_wanted_error(&(struct image_wanted){since, out->cursor}) : archive_wanted_error(out)))
        return false;
    const char *secret = out->mirrors ? "mirrors" : out->tokens ? "tokens" : out->lambdas ? "lambdas" : NULL;
    return admin || secret == NULL ||
           service_refuse(call, auth_everything(call->subject, AUTH_ADMIN, &why),
                          "a backup with %s needs the admin role: %s", secret, why);
}
