#include "gateway/text/prometheus/response.h"

#include <snappy-c.h>
#include <stdlib.h>
#include <string.h>

#define HASH_NONFATAL_OOM 1
#include <uthash.h>

#include "core/base/clock.h"
#include "gateway/text/prometheus/remote.pb-c.h"
#include "protocol/series/reading.h"
#include "protocol/text/csv_cell.h"
#include "protocol/text/json_parse.h"

constexpr size_t SAMPLES_MAX = 2'000'000;
constexpr size_t SERIES_MAX = 50'000;
#define SAMPLES_ERROR                                                                                                  \
    "the query reads more than the limit of 2,000,000 samples; shorten its range, or select fewer series"
#define SERIES_ERROR "the query reads more than the limit of 50,000 series; select fewer by their name or labels"

struct prometheus_member {
    UT_hash_handle hh;
    struct bytes series; /* a TimeSeries; empty: the query does not select it */
    size_t last_at;      /* where its last sample starts; 0: it has none */
    int64_t last_ms;
    char pointer[];
};

/* A walk through one reading. */
struct walk {
    struct prometheus_response *response;
    int64_t time_ms;
    char pointer[SLUICE_MEMBER_BYTES_MAX + 2];
    size_t size;
};

static void fail(struct prometheus_response *self, enum sluice_status status, const char *error)
{
    if (self->status == SLUICE_OK) {
        self->status = status;
        self->error = error;
    }
}

static void no_memory(struct prometheus_response *self)
{
    fail(self, SLUICE_MEMORY, "no memory for the response");
}

/* Returns how much it has appended. */
static size_t pack(struct prometheus_response *self, const ProtobufCMessage *message, struct bytes *out)
{
    const size_t size = protobuf_c_message_get_packed_size(message);
    if (bytes_reserve(out, size) != SLUICE_OK) {
        no_memory(self);
        return 0;
    }
    out->size += protobuf_c_message_pack(message, out->data + out->size);
    return size;
}

static int compare_labels(const void *left, const void *right)
{
    return strcmp(((const Prometheus__Label *)left)->name, ((const Prometheus__Label *)right)->name);
}

static void pack_labels(struct prometheus_response *self, struct bytes *out)
{
    Prometheus__Label labels[PROMETHEUS_LABELS_MAX], *pointers[PROMETHEUS_LABELS_MAX];
    Prometheus__TimeSeries series = PROMETHEUS__TIME_SERIES__INIT;
    series.labels = pointers;
    for (const struct prometheus_label *each = self->names.labels; each < self->names.labels + self->names.count;
         each++) {
        if (each->value[0] == '\0')
            continue;
        Prometheus__Label *label = pointers[series.n_labels] = &labels[series.n_labels];
        prometheus__label__init(label);
        label->name = (char *)each->name;
        label->value = (char *)each->value;
        series.n_labels++;
    }
    qsort(labels, series.n_labels, sizeof(*labels), compare_labels);
    self->bytes += pack(self, &series.base, out);
}

/* NULL: it has failed. */
static struct prometheus_member *find_member(struct prometheus_response *self, const char *pointer, size_t size)
{
    struct prometheus_member *member = nullptr;
    HASH_FIND(hh, self->members, pointer, (unsigned)size, member);
    if (member != nullptr)
        return member;
    member = calloc(1, sizeof(*member) + size + 1);
    if (member != nullptr) {
        memcpy(member->pointer, pointer, size);
        HASH_ADD_KEYPTR(hh, self->members, member->pointer, (unsigned)size, member);
    }
    if (member == nullptr || member->hh.tbl == nullptr) {
        free(member);
        no_memory(self);
        return nullptr;
    }
    prometheus_names_set_member(&self->names, member->pointer);
    if (strlen(member->pointer) == size && text_utf8_valid(pointer, size) &&
        prometheus_query_selects(self->query, &self->names)) {
        pack_labels(self, &member->series);
        self->series_count++;
    }
    if (self->series_count > SERIES_MAX || HASH_COUNT(self->members) > SERIES_MAX)
        fail(self, SLUICE_TOO_LARGE, SERIES_ERROR);
    return member;
}

static void add_sample(const struct walk *walk, double number)
{
    struct prometheus_response *self = walk->response;
    struct prometheus_member *member = find_member(self, walk->pointer, walk->size);
    if (member == nullptr || member->series.size == 0)
        return;
    Prometheus__Sample sample = PROMETHEUS__SAMPLE__INIT, *samples = &sample;
    Prometheus__TimeSeries series = PROMETHEUS__TIME_SERIES__INIT;
    sample.value = number;
    sample.timestamp = walk->time_ms;
    series.n_samples = 1;
    series.samples = &samples;
    if (member->last_at != 0 && member->last_ms == walk->time_ms)
        member->series.size = member->last_at;
    member->last_at = member->series.size;
    member->last_ms = walk->time_ms;
    self->bytes += pack(self, &series.base, &member->series);
    self->sample_count++;
}

/* False: the pointer would be too long. */
static bool extend_pointer(struct walk *walk, struct json_text quoted)
{
    char name[SLUICE_MEMBER_BYTES_MAX];
    const size_t size = json_string_decode(quoted, name, sizeof(name));
    walk->pointer[walk->size++] = '/';
    for (size_t i = 0; i < size && walk->size <= SLUICE_MEMBER_BYTES_MAX; i++) {
        const bool is_escaped = name[i] == '~' || name[i] == '/';
        if (is_escaped)
            walk->pointer[walk->size++] = '~';
        walk->pointer[walk->size++] = !is_escaped ? name[i] : name[i] == '~' ? '0' : '1';
    }
    return walk->size <= SLUICE_MEMBER_BYTES_MAX;
}

static void add_scalar(const struct walk *walk, const struct reading_value *value)
{
    const bool is_true = value->kind == READING_OTHER && json_text_equals(value->text, json_text_of("true"));
    if (reading_is_number(value->kind))
        add_sample(walk, value->number);
    else if (is_true || json_text_equals(value->text, json_text_of("false")))
        add_sample(walk, is_true);
}

/* An array's elements have no name, and end the walk. It recurses at most READING_DEPTH_MAX deep. */
static bool visit_member(void *arg, struct json_text name, const struct reading_value *value)
{
    struct walk *walk = arg;
    struct reading_value whole;
    const size_t outer_size = walk->size;
    if (name.size == 0)
        return false;
    const bool fits = extend_pointer(walk, name);
    if (fits && value->kind == READING_OBJECT)
        (void)reading_each(value->text, visit_member, walk, &whole);
    else if (fits)
        add_scalar(walk, value);
    walk->size = outer_size;
    return walk->response->status == SLUICE_OK;
}

void prometheus_response_begin_key(struct prometheus_response *self, const struct prometheus_query *query,
                                   const char *key)
{
    self->query = query;
    prometheus_names_init(&self->names, key, strlen(key));
}

void prometheus_response_add(struct prometheus_response *self, uint64_t time_ns, struct json_text reading)
{
    struct walk walk = {.response = self, .time_ms = (int64_t)(time_ns / NS_PER_MS)};
    struct reading_value value;
    const size_t before = self->sample_count;
    if (self->status == SLUICE_OK && reading_each(reading, visit_member, &walk, &value))
        add_scalar(&walk, &value);
    self->sample_count += self->sample_count == before; /* it was work all the same */
    if (self->sample_count > SAMPLES_MAX)
        fail(self, SLUICE_TOO_LARGE, SAMPLES_ERROR);
}

void prometheus_response_end_key(struct prometheus_response *self)
{
    struct prometheus_member *member = self->members;
    HASH_CLEAR(hh, self->members);
    while (member != nullptr) {
        struct prometheus_member *next = member->hh.next;
        Prometheus__QueryResult result = PROMETHEUS__QUERY_RESULT__INIT;
        result.n_timeseries = 1;
        result.timeseries = &(ProtobufCBinaryData){member->series.size, member->series.data};
        if (self->status == SLUICE_OK && member->series.size > 0)
            pack(self, &result.base, &self->result);
        bytes_free(&member->series);
        free(member);
        member = next;
    }
}

void prometheus_response_end_query(struct prometheus_response *self)
{
    Prometheus__ReadResponse response = PROMETHEUS__READ_RESPONSE__INIT;
    response.n_results = 1;
    response.results =
        &(ProtobufCBinaryData){self->result.size, self->result.size > 0 ? self->result.data : (uint8_t *)""};
    pack(self, &response.base, &self->results);
    bytes_free(&self->result);
}

void prometheus_response_emit(const struct prometheus_response *self, struct emit *out)
{
    const char *plain = self->results.size > 0 ? (const char *)self->results.data : "";
    size_t size = snappy_max_compressed_length(self->results.size);
    out->failed = self->status != SLUICE_OK || bytes_reserve(&out->out, size) != SLUICE_OK ||
                  snappy_compress(plain, self->results.size, (char *)out->out.data, &size) != SNAPPY_OK;
    out->out.size = out->failed ? 0 : size;
}

void prometheus_response_deinit(struct prometheus_response *self)
{
    fail(self, SLUICE_INTERNAL, "");
    prometheus_response_end_key(self);
    bytes_free(&self->result);
    bytes_free(&self->results);
}
