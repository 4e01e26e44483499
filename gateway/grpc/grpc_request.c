/* What comes with a call, and what goes back besides replies: metadata, messages, statuses. */
#include <stdio.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/metrics/prometheus.h"
#include "core/base/panic.h"
#include "gateway/grpc/grpc__.h"
#include "gateway/grpc/protowire.h"
#include "gateway/service/times.h"

#define DETAIL_BYTES_MAX 1024
#define DETAIL_JSON_MAX  4096

static bool equals(struct slice name, const char *text)
{
    return name.size == strlen(text) && memcmp(name.data, text, name.size) == 0;
}

void rpc__metadata(struct rpc *self, struct slice name, struct slice value)
{
    if (equals(name, "authorization")) {
        self->authorization = value;
    } else if (equals(name, "sluice-after")) {
        struct timestamp time = {0};
        const char *why = timestamp_parse(value.data, value.size, &time);
        self->call.store.after_ns = time.ns;
        if (why != NULL)
            (void)service_refuse(&self->call, SLUICE_INVALID, "the metadata `sluice-after` must be a time: %s", why);
        if (why != NULL || !times_commit(&self->call, "sluice-after", time, &self->call.store.after_ns))
            self->metadata_error = self->call.why;
    } else if (equals(name, "traceparent")) {
        /* One that came twice says nothing. */
        self->traced = self->trace_count++ == 0 && sluice_trace_read(value.data, value.size, &self->trace);
    }
}

enum sluice_status rpc__admit(struct rpc *self, const char **why)
{
    struct service_call *call = &self->call;
    call->service = self->shared->service;
    call->operation = self->method->operation;
    bool admitted = call->operation == NULL || service_admit(call, self->authorization.data, self->authorization.size);
    enum sluice_status status = admitted ? SLUICE_OK : call->status;
    *why = call->why;
    if (status == SLUICE_OK && self->metadata_error != NULL) {
        *why = self->metadata_error;
        status = SLUICE_INVALID;
    }
    self->authorization = (struct slice){NULL, 0};
    return status;
}

static void message_free(struct rpc *self)
{
    protobuf_c_message_free_unpacked(self->request, NULL);
    sluice_value_unref(self->value);
    self->request = NULL;
    self->value = NULL;
    self->value_size = 0;
}

void rpc__keep(struct rpc *self, size_t kept)
{
    ASSERT(kept <= self->held_bytes);
    message_free(self);
    budget_return(self->shared->memory, self->held_bytes - kept);
    atomic_fetch_sub(&self->shared->totals->held_bytes, self->held_bytes - kept);
    self->held_bytes = kept;
}

void rpc__request_free(struct rpc *self)
{
    service_end(&self->call);
    rpc__keep(self, 0);
}

enum sluice_status rpc__decode(struct rpc *self, const struct slice *pieces, size_t count, const char **why)
{
    const struct rpc_method *method = self->method;
    struct protowire_parts parts;
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += pieces[i].size;
    /* What a stream is made of piles up until its end, unless each message is answered by itself. */
    rpc__keep(self, method->start == NULL ? 0 : self->held_bytes);
    if (!budget_take(self->shared->memory, size)) {
        *why = "requests in flight have reached the gateway's --memory limit; nothing was applied";
        return SLUICE_BUSY;
    }
    self->held_bytes += size;
    atomic_fetch_add(&self->shared->totals->held_bytes, size);
    enum sluice_status status = protowire_split(pieces, count, method->value_field, method->request_bytes_max,
                                                self->shared->value_bytes_max, &parts, why);
    if (status == SLUICE_TOO_LARGE) {
        snprintf(self->limits, sizeof(self->limits), "%s: a value has at most %zu bytes, all else %zu", *why,
                 self->shared->value_bytes_max, method->request_bytes_max);
        *why = self->limits;
    }
    if (status != SLUICE_OK)
        return status;
    self->value = parts.value;
    self->value_size = parts.value_size;
    status = protowire_unpack(method->request, parts.rest.data, parts.rest.size, &self->request, why);
    bytes_free(&parts.rest);
    return status;
}

bool rpc_time(struct rpc *self, const char *name, bool is_event_time, const char *key, size_t size, uint64_t *time)
{
    return *time == 0 ||
           rpc_passed(self, times_convert(&self->call, name, times_bare(*time), is_event_time, key, size, time));
}

size_t rpc__detail(const struct rpc_outcome *outcome, const char **out)
{
    *out = outcome->detail != NULL ? outcome->detail : sluice_status_text(outcome->status);
    size_t size = strnlen(*out, DETAIL_BYTES_MAX);
    /* The first bytes of a character that was cut in two go too. */
    while (size > 0 && (*out)[size] != '\0' && ((*out)[size] & 0xc0) == 0x80)
        size--;
    return size;
}

static const char *number(struct rpc_trailer *trailer, uint64_t value)
{
    snprintf(trailer->number, sizeof(trailer->number), "%llu", (unsigned long long)value);
    return trailer->number;
}

size_t rpc__trailers(const struct rpc_outcome *outcome, struct rpc_trailer out[RPC_TRAILERS_MAX])
{
    size_t count = 0;
    out[count++] = (struct rpc_trailer){.name = "sluice-code", .value = sluice_status_code(outcome->status)};
    if (outcome->version != 0) {
        out[count].name = "sluice-version";
        out[count].value = number(&out[count], outcome->version);
        count++;
    }
    if (outcome->retry_after_ms != 0) {
        out[count].name = "grpc-retry-pushback-ms";
        out[count].value = number(&out[count], outcome->retry_after_ms);
        count++;
    }
    /* Clients refuse headers that are large in all. */
    if (outcome->json != NULL && strnlen(outcome->json, DETAIL_JSON_MAX + 1) <= DETAIL_JSON_MAX)
        out[count++] = (struct rpc_trailer){.name = "sluice-detail-bin", .value = outcome->json};
    ASSERT(count < RPC_TRAILERS_MAX); /* one is left for a warning */
    return count;
}

void rpc__metrics(const struct rpc_totals *totals, unsigned calls, struct emit *out)
{
    struct prometheus page = {.out = &out->out, .failed = &out->failed};
    prometheus_begin(&page, "sluice_grpc_calls_total", "Calls ended, by method and gRPC's code.");
    for (size_t i = 0; i < totals->figures_count; i++)
        for (unsigned code = 0; code < RPC_CODES; code++) {
            const char *path = totals->figures[i].path;
            uint64_t count = atomic_load_explicit(&totals->figures[i].ended[code], memory_order_relaxed);
            if (count > 0)
                prometheus_integer(
                    &page, PROMETHEUS_LABELS({"method", .text = path + (path[0] == '/')}, {"code", .number = code}),
                    (long long)count);
        }
    prometheus_single(&page, "sluice_grpc_in_flight", calls, "Calls under way, streams included.");
    prometheus_single(&page, "sluice_grpc_triggers_missed_total", totals->triggers_missed,
                      "Events of trigger pools that a client did not get since it read too slowly.");
    prometheus_single(&page, "sluice_grpc_memory_bytes", atomic_load(&totals->held_bytes), "Requests under way.");
}
