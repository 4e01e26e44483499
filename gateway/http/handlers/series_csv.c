/* The next page is read when the client has taken the previous one, so a table of any length needs one page's memory.
 */
#include "gateway/http/handlers/series_csv.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/calendar.h"
#include "core/base/text.h"
#include "gateway/http/common/stream.h"
#include "gateway/service/times.h"
#include "gateway/text/number.h"
#include "protocol/series/series.h"
#include "protocol/text/csv_cell.h"

#define SECONDS_SIZE       (sizeof("1970-01-01T00:00:00") - 1)
#define KEY_CELL_BYTES_MAX (2 * KEY_BYTES_MAX + 3) /* all quotation marks doubled, two around them, an apostrophe */

struct table {
    struct stream stream;
    struct request *request; /* NULL: it ended while a page was being read */
    struct sluice_series series;
    struct step_options options;
    struct calendar zone;
    bool has_zone, whole_seconds;
    bool opened, reading;
    char *cursor;
};

/* --- Rows --- */

static void emit_header(struct emit *out, const struct table *self)
{
    emit_text(out,
              self->options.states ? "key,start,state,seconds" : "key,start,count,skipped,min,max,sum,mean,first,last");
    emit_text(out, self->options.increase ? ",increase,resets,glitches,unconfirmed" : "");
    emit_text(out, self->has_zone ? ",local_start" : "");
    emit_text(out, self->series.gaps ? ",incomplete\r\n" : "\r\n");
}

/* Any usual delimiter is quoted: a spreadsheet that expects another one could otherwise find a formula behind it. */
static size_t format_text(const char *data, size_t size, char out[KEY_CELL_BYTES_MAX])
{
    char key[KEY_BYTES_MAX + 1], *at = out;
    *(char *)mempcpy(key, data, MIN(size, KEY_BYTES_MAX)) = '\0';
    const bool quoted = strpbrk(key, "\",;|~^ \t\r\n") != NULL;
    if (quoted)
        *at++ = '"';
    if (cell_needs_guard(key))
        *at++ = '\'';
    for (const char *c = key; *c != '\0'; c++) {
        if (*c == '"')
            *at++ = '"';
        *at++ = *c;
    }
    if (quoted)
        *at++ = '"';
    return (size_t)(at - out);
}

static void emit_number(struct emit *out, double number)
{
    char text[NUMBER_TEXT_BYTES];
    emit_char(out, ',');
    if (isfinite(number))
        emit_bytes(out, text, number_format(number, text));
}

/* All rows have the same number of decimals, because readers infer a column's format from its first cell. */
static void emit_start(struct emit *out, const struct table *self, int64_t start_ns)
{
    char text[EMIT_TIME_BYTES];
    emit_time_text((uint64_t)MAX(start_ns, 0), text);
    emit_char(out, ',');
    emit_bytes(out, text, self->whole_seconds ? SECONDS_SIZE : strlen(text) - 1);
    emit_char(out, 'Z');
}

static void emit_local_start(struct emit *out, const struct table *self, int64_t start_ns)
{
    char text[CALENDAR_TEXT_BYTES];
    if (!self->has_zone)
        return;
    calendar_format(&self->zone, start_ns, text);
    emit_char(out, ',');
    emit_text(out, text);
}

/* A state that is a number or a Boolean may be taken for one. */
static void emit_state(struct emit *out, const struct table *self, const struct sluice_state_time *time)
{
    char cell[KEY_CELL_BYTES_MAX], mark = 0;
    const size_t size = strlen(time->state);
    emit_start(out, self, time->start_ns);
    emit_char(out, ',');
    if ((cell_plain_size(time->state, &mark) == size && mark == 0) || cell_boolean(time->state) != NULL)
        emit_text(out, time->state);
    else
        emit_bytes(out, cell, format_text(time->state, size, cell));
    emit_number(out, (double)time->duration_ns / NS_PER_S);
    emit_local_start(out, self, time->start_ns);
}

static void emit_step(struct emit *out, const struct table *self, const struct sluice_step *step)
{
    const double statistics[] = {step->min, step->max, step->sum, step->mean, step->first, step->last};
    emit_start(out, self, step->start_ns);
    emit_char(out, ',');
    emit_u64(out, step->count);
    emit_char(out, ',');
    emit_u64(out, step->skipped);
    for (size_t i = 0; i < sizeof(statistics) / sizeof(statistics[0]); i++)
        emit_number(out, statistics[i]);
    if (self->options.increase) {
        const struct counter_tally tally = series_step_tally(step);
        emit_number(out, tally.increase);
        emit_char(out, ',');
        emit_u64(out, tally.resets);
        emit_char(out, ',');
        emit_u64(out, tally.glitches);
        emit_text(out, tally.unconfirmed != 0 ? ",true" : ",false");
    }
    emit_local_start(out, self, step->start_ns);
}

static void emit_rows(struct emit *out, const struct table *self, const struct sluice_object *series)
{
    char key[KEY_CELL_BYTES_MAX];
    const bool states = self->options.states;
    const size_t key_size = format_text(series->key, series->key_size, key);
    const size_t step_size = states ? sizeof(struct sluice_state_time) : series_step_size(self->options.increase);
    const char *end = !self->series.gaps ? "\r\n" : series->lost ? ",true\r\n" : ",false\r\n";
    for (size_t i = 0; i < series->data_size / step_size; i++) {
        emit_bytes(out, key, key_size);
        const void *step = (const char *)series->data + i * step_size;
        if (states)
            emit_state(out, self, step);
        else
            emit_step(out, self, step);
        emit_text(out, end);
    }
    if (series->data_size == 0 && series->lost) { /* without a row, the loss would look like no readings */
        emit_bytes(out, key, key_size);
        emit_text(out, states ? ",,," : ",,0,0,,,,,,");
        emit_text(out, self->options.increase ? ",,," : "");
        emit_text(out, self->has_zone ? "," : "");
        emit_text(out, end);
    }
}

/* --- Pages --- */

static void destroy(struct table *self)
{
    free(self->cursor);
    free(self);
}

static void release(struct request *request)
{
    struct table *self = request->state;
    if (self->opened)
        stream__close(&self->stream);
    self->request = NULL;
    if (!self->reading)
        destroy(self);
}

static void on_page(void *arg, const struct sluice_answer *answer);

static void read_page(struct table *self)
{
    struct sluice_series series = self->series;
    if (self->cursor != NULL)
        series.cursor = self->cursor;
    self->reading = true;
    service_series(&self->request->call, &series, &self->options, on_page, self);
}

static void on_drained(struct stream *stream)
{
    struct table *self = (struct table *)((char *)stream - offsetof(struct table, stream));
    if (!self->reading && !stream->failed)
        read_page(self);
}

static void open_response(struct table *self, const struct sluice_answer *answer)
{
    self->opened = true;
    stream__open(&self->stream, self->request);
    self->stream.drained = on_drained;
    struct MHD_Response *response = stream__response(&self->stream);
    if (response != NULL) {
        reply__header(response, "Content-Type", "text/csv; charset=utf-8");
        reply__header(response, "Vary", "Accept");
        reply__sandbox(response);
        reply__time(response, answer->at_ns);
    }
    if (!self->series.prefix)
        reply__closed(self->request, answer);
    reply__response(self->request, 200, response);
}

/* An error after the first page breaks the body off, so that no client takes a part of the table for the whole. */
static void on_page(void *arg, const struct sluice_answer *answer)
{
    struct table *self = arg;
    struct emit rows = {0};
    self->reading = false;
    if (self->request == NULL) {
        destroy(self);
        return;
    }
    if (answer->status != SLUICE_OK) {
        if (self->opened)
            stream__push(&self->stream, NULL);
        else
            reply__answer_problem(self->request, answer);
        return;
    }
    if (!self->opened) {
        open_response(self, answer);
        emit_header(&rows, self);
    }
    for (size_t i = 0; i < answer->object_count; i++)
        emit_rows(&rows, self, &answer->objects[i]);
    free(self->cursor);
    self->cursor = answer->cursor != NULL ? strdup(answer->cursor) : NULL;
    rows.failed |= answer->cursor != NULL && self->cursor == NULL;
    const bool empty = rows.out.size == 0 && !rows.failed;
    if (!empty)
        stream__push_text(&self->stream, &rows);
    if (answer->cursor == NULL)
        stream__end(&self->stream);
    else if (empty)
        on_drained(&self->stream);
}

void series_csv__run(struct request *request, const struct sluice_series *series, const struct step_options *options)
{
    struct table *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        (void)request__passed(request, service_no_memory(&request->call));
        return;
    }
    const char *zone = service_text(&request->call, "time_zone");
    *self = (struct table){.request = request, .series = *series, .options = *options};
    self->has_zone = zone != NULL && calendar_init(&self->zone, zone);
    self->whole_seconds = series->step_ns % NS_PER_S == 0 && series->origin_ns % NS_PER_S == 0;
    request->state = self;
    request->release = release;
    read_page(self);
}
