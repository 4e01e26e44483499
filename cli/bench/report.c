/* The results of `sluice bench`, printed row by row as they are measured. */
#include <inttypes.h>
#include <string.h>

#include "cli/bench/bench.h"
#include "protocol/text/size.h"

#define ROW_HEAD    "%-10s  %-3s  %8s  %9s"
#define PERCENTILES 4u

static const struct {
    const char *name;
    uint32_t per_million;
} percentiles[PERCENTILES] = {{"p50", 500000}, {"p99", 990000}, {"p999", 999000}, {"max", 1000000}};

static const char *kind_of(const struct bench_row *row)
{
    return row->pool->is_volatile ? "volatile" : "persistent";
}

static const char *op_of(const struct bench_row *row)
{
    return row->op == BENCH_GET ? "get" : "put";
}

static double seconds_of(const struct bench_row *row)
{
    return (double)row->elapsed_ns / 1e9;
}

static double rate_of(const struct bench_row *row)
{
    return row->elapsed_ns == 0 ? 0 : (double)row->latency.count / seconds_of(row);
}

void bench_print_heading(const struct bench *self)
{
    const struct bench_options *options = &self->options;
    const char *id, *separator = "";
    const json_t *transport;
    if (options->json)
        return;
    printf("Nodes:");
    json_object_foreach(self->transports, id, transport)
    {
        printf("%s %s over %s", separator, id, json_string_value(transport));
        separator = ",";
    }
    printf("\nShards per pool: %u. Seconds per row: %g.", options->shards, (double)options->duration_ns / 1e9);
    if (options->rate != 0)
        printf(" Requests started per second: %u.", options->rate);
    printf("\n\n" ROW_HEAD "  %9s  %8s  %9s  %9s  %9s  %7s  %6s\n", "POOL", "OP", "SIZE", "IN FLIGHT", "OPS/S", "MB/S",
           "P50 MS", "P99 MS", "P99.9 MS", "REFUSED", "FAILED");
    fflush(stdout);
}

static void print_note(const char *what, const char *text)
{
    printf("  %s: ", what);
    cli_print_text(stdout, text, strlen(text));
    putchar('\n');
}

static void print_text(const struct bench_row *row)
{
    char size[SIZE_TEXT_BYTES], in_flight[CLI_NUMBER_BYTES];
    size_format(row->pool->size, size);
    snprintf(in_flight, sizeof(in_flight), "%u", row->in_flight);
    printf(ROW_HEAD, kind_of(row), op_of(row), size, in_flight);
    if (row->skipped[0] != '\0') {
        print_note("skipped", row->skipped);
        return;
    }
    printf("  %9.0f  %8.1f", rate_of(row), rate_of(row) * row->pool->size / 1e6);
    for (unsigned i = 0; i + 1 < PERCENTILES; i++) {
        if (row->latency.count == 0)
            printf("  %9s", "-");
        else
            printf("  %9.3f", (double)histogram_at(&row->latency, percentiles[i].per_million) / 1e6);
    }
    printf("  %7" PRIu64 "  %6" PRIu64 "\n", row->refused, row->failed);
    if (row->failed > 0)
        print_note("failed", row->error);
    if (row->unsent > 0)
        printf("  unsent: %" PRIu64 " requests found no free slot; the rate was not sustained\n", row->unsent);
    if (row->limited)
        printf("  ended after %.2f s, at the benchmark's limit for %s\n", seconds_of(row),
               row->pool->is_volatile ? "volatile memory" : "disk space");
}

static void print_json(const struct bench *self, const struct bench_row *row)
{
    json_t *document = cli_must(json_pack("{s:s, s:s, s:I, s:I, s:I, s:O}", "kind", kind_of(row), "op", op_of(row),
                                          "size", (json_int_t)row->pool->size, "in_flight", (json_int_t)row->in_flight,
                                          "shards", (json_int_t)self->options.shards, "transports", self->transports));
    if (self->options.rate != 0)
        json_object_set_new(document, "rate", json_integer(self->options.rate));
    if (row->skipped[0] != '\0') {
        json_object_set_new(document, "skipped", json_string(row->skipped));
    } else {
        json_t *latency = row->latency.count == 0 ? json_null() : cli_must(json_object());
        for (unsigned i = 0; i < PERCENTILES && row->latency.count > 0; i++)
            json_object_set_new(latency, percentiles[i].name,
                                json_integer((json_int_t)histogram_at(&row->latency, percentiles[i].per_million)));
        json_object_update_new(
            document, cli_must(json_pack("{s:f, s:I, s:f, s:f, s:o, s:I, s:I, s:I, s:I, s:b}", "seconds",
                                         seconds_of(row), "ops", (json_int_t)row->latency.count, "ops_per_second",
                                         rate_of(row), "bytes_per_second", rate_of(row) * row->pool->size, "latency_ns",
                                         latency, "refused", (json_int_t)row->refused, "failed",
                                         (json_int_t)row->failed, "unsent", (json_int_t)row->unsent, "retries",
                                         (json_int_t)row->retries, "ended_early", row->limited)));
    }
    if (row->failed > 0)
        json_object_set_new(document, "error", json_string(row->error));
    cli_print_json(document);
    json_decref(document);
}

void bench_print_row(const struct bench *self, const struct bench_row *row)
{
    if (self->options.json)
        print_json(self, row);
    else
        print_text(row);
    fflush(stdout);
}
