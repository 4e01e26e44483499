/* Makes an image, one request at a time.
 *
 * 1. A cut gives a time and the map of that time. A pass reads the entries of each shard up to it.
 * 2. Further cuts and passes follow while they gain on the clients' writes.
 * 3. Each shard is sealed.
 * 4. A cut gives the image's time. If its map has a shard that is not sealed, step 3 follows again.
 * 5. Each shard gives its tail up to that time. One that cannot is sealed again.
 *
 * A stream that has broken off goes on within its pass, or else at step 3. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/image/image__.h"

constexpr uint64_t SMALL_PASS_BYTES = 8U << 20; /* no further pass follows one of this size */
constexpr uint32_t CUTS_MAX = 32;               /* after the first seal */

struct shard {
    uint32_t id;
    uint64_t epoch;
    uint64_t position; /* see struct image_request */
    bool sealed;
};

struct image_writer {
    struct sluice_client *client;
    struct sluice_call call;
    image_part part;
    void *arg;
    struct image__plan plan;
    char previous[BACKUP_ID_TEXT_BYTES];

    enum image_stage stage;
    struct shard *shards; /* of the last cut's map */
    size_t shard_count;
    size_t current;
    uint64_t token;  /* of the last response in this stage and shard; 0: there was none */
    uint64_t cut_ns; /* of the last cut */
    uint32_t cuts;
    bool seals;                        /* the passes are over */
    uint64_t pass_bytes, before_bytes; /* of this pass and the one before */
    struct image_request request;

    struct bytes out;
    bool out_of_memory;
    bool asking, given_up;
};

static void ask(struct image_writer *self);

static void writer_free(struct image_writer *self)
{
    bytes_free(&self->out);
    free(self->shards);
    free(self);
}

void image_writer_destroy(struct image_writer *self)
{
    if (self == NULL)
        return;
    self->given_up = true;
    if (!self->asking)
        writer_free(self);
}

/* --- Blocks. The receiver of a part or a failure may destroy the writer. --- */

static void fail(struct image_writer *self, enum sluice_status status, const char *detail)
{
    self->part(self->arg, NULL, false, &(struct sluice_answer){.status = status, .detail = detail});
}

static void put_block(struct image_writer *self, enum backup_kind kind, const void *body, size_t size, uint32_t count)
{
    const struct backup_block block =
        backup_image_block_make(kind, self->plan.id, self->plan.number++, body, size, count);
    self->out_of_memory |= bytes_reserve(&self->out, 2 * sizeof(block) + size + IMAGE__TOKEN_BYTES) != SLUICE_OK ||
                           bytes_append(&self->out, &block, sizeof(block)) != SLUICE_OK ||
                           bytes_append(&self->out, body, size) != SLUICE_OK;
}

static void send_part(struct image_writer *self, bool last)
{
    if (!last) {
        char mark[IMAGE__TOKEN_BYTES];
        struct image__plan plan = self->plan;
        plan.number++;
        plan.seen_ns = MAX(plan.seen_ns, self->client->seen_time);
        image__plan_mark(&plan, mark);
        put_block(self, BACKUP_MARK, mark, strlen(mark), 0);
    }
    if (self->out_of_memory) {
        fail(self, SLUICE_MEMORY, sluice_status_text(SLUICE_MEMORY));
        return;
    }
    struct bytes out = self->out;
    self->out = (struct bytes){0};
    self->part(self->arg, &out, last, NULL);
    bytes_free(&out);
}

/* `sluice backup` tells by the origin whose folder it writes to. */
static void put_begin(struct image_writer *self, const struct map *map, json_t *document)
{
    const struct map_restore *restore = &map->history.restore;
    const bool restored = restore->first[0] != '\0' && restore->current[0] == '\0';
    const bool full = self->plan.base_ns == 0;
    char id[BACKUP_ID_TEXT_BYTES];
    backup_id_text(self->plan.id, id);
    json_auto_t *begin = json_pack(
        "{s:i, s:s, s:s, s:s*, s:o, s:o, s:{s:{s:s, s:s*}}, s:O}", "image", IMAGE_FORMAT, "id", id, "kind",
        full ? "full" : "incremental", "since", full ? NULL : self->previous, "started_ns",
        image__decimal(self->cut_ns), "history", image__decimal(self->plan.history), "content", "origin", "cause",
        map_history_cause_name(map->history.cause), "restored_from", restored ? restore->first : NULL, "map", document);
    json_t *origin = json_object_get(json_object_get(begin, "content"), "origin");
    char *text = map_history_write_ended(&map->history, origin) ? json_dumps(begin, JSON_COMPACT) : NULL;
    self->out_of_memory |= text == NULL;
    if (text != NULL)
        put_block(self, BACKUP_BEGIN, text, strlen(text), 0);
    free(text);
}

static void put_end(struct image_writer *self)
{
    char at[CLOCK_TEXT_BYTES];
    char next[IMAGE__TOKEN_BYTES];
    char body[IMAGE_END_BYTES];
    clock_format_rfc3339(self->cut_ns, at);
    image__plan_next(&self->plan, self->cut_ns, next);
    const size_t size = (size_t)snprintf(
        body, sizeof(body),
        "{\"at\":\"%s\",\"at_ns\":\"%llu\",\"versions\":\"%llu\",\"lost_entries\":\"%llu\",\"next\":\"%s\"}", at,
        (unsigned long long)self->cut_ns, (unsigned long long)self->plan.versions,
        (unsigned long long)self->plan.lost_entries, next);
    memset(body + size, ' ', sizeof(body) - size);
    put_block(self, BACKUP_END, body, sizeof(body), 0);
}

/* --- Stages --- */

static bool all_sealed(const struct image_writer *self)
{
    for (size_t i = 0; i < self->shard_count; i++)
        if (!self->shards[i].sealed)
            return false;
    return true;
}

static void end_pass(struct image_writer *self)
{
    struct image__plan *plan = &self->plan;
    self->seals = self->pass_bytes <= SMALL_PASS_BYTES ||
                  (self->before_bytes != 0 && self->pass_bytes > self->before_bytes / 4 * 3);
    self->before_bytes = self->pass_bytes;
    self->pass_bytes = 0;
    plan->since_ns = plan->until_ns;
    plan->until_ns = plan->shard = plan->epoch = plan->position = 0;
    for (size_t i = 0; i < self->shard_count; i++)
        self->shards[i].position = 0;
}

/* Goes to the first shard from `index` on that the stage needs, or else to the next stage. */
static void go_to(struct image_writer *self, size_t index)
{
    if (self->stage == IMAGE_PASS && index == self->shard_count) {
        end_pass(self);
        self->stage = self->seals ? IMAGE_SEAL : IMAGE_CUT;
        index = 0;
    }
    while (self->stage == IMAGE_SEAL && index < self->shard_count && self->shards[index].sealed)
        index++;
    if (self->stage == IMAGE_SEAL && index == self->shard_count)
        self->stage = IMAGE_CUT;
    self->current = index;
    self->token = 0;
    if (self->stage == IMAGE_PASS) {
        self->plan.shard = self->shards[index].id;
        self->plan.epoch = self->shards[index].epoch;
        self->plan.position = self->shards[index].position;
    }
}

static bool take_shards(struct image_writer *self, const struct map *map)
{
    struct shard *shards = calloc(map->shard_count + 1, sizeof(*shards));
    if (shards == NULL)
        return false;
    for (size_t i = 0, known = 0; i < map->shard_count; i++) {
        const struct map_shard *shard = &map->shards[i];
        while (known < self->shard_count && self->shards[known].id < shard->id)
            known++;
        if (known < self->shard_count && self->shards[known].id == shard->id &&
            self->shards[known].epoch == shard->epoch)
            shards[i] = self->shards[known];
        else
            shards[i] = (struct shard){.id = shard->id, .epoch = shard->epoch};
    }
    free(self->shards);
    self->shards = shards;
    self->shard_count = map->shard_count;
    return true;
}

static void follow_cut(struct image_writer *self)
{
    struct image__plan *plan = &self->plan;
    size_t first = 0;
    if (self->seals) {
        self->stage = all_sealed(self) ? IMAGE_TAIL : IMAGE_SEAL;
        self->cuts++;
    } else {
        self->stage = IMAGE_PASS;
        plan->until_ns = plan->until_ns != 0 ? plan->until_ns : self->cut_ns;
        while (first < self->shard_count && self->shards[first].id < plan->shard)
            first++;
        if (first < self->shard_count && self->shards[first].id == plan->shard &&
            self->shards[first].epoch == plan->epoch)
            self->shards[first].position = plan->position;
    }
    go_to(self, first);
}

static enum sluice_status take_map(struct image_writer *self, const struct map *map, json_t *document)
{
    struct image__plan *plan = &self->plan;
    const bool begins = plan->number == 0;
    if ((!begins || plan->base_ns != 0) && (plan->history != map->history.id || plan->since_ns > self->cut_ns))
        return SLUICE_GONE;
    if (begins) {
        const uint64_t id[] = {random_os(), random_os()};
        memcpy(plan->id, id, sizeof(plan->id));
        plan->history = map->history.id;
        put_begin(self, map, document);
    }
    return take_shards(self, map) ? SLUICE_OK : SLUICE_MEMORY;
}

static void take_cut(struct image_writer *self, const void *body, size_t size)
{
    char error[256];
    struct map *map = NULL;
    json_auto_t *cut = json_loadb(body, size, 0, NULL);
    char *text = json_dumps(json_object_get(cut, "map"), JSON_COMPACT);
    enum sluice_status status = text != NULL ? map_parse(text, strlen(text), &map, error) : SLUICE_MEMORY;
    free(text);
    self->cut_ns = image__number(cut, "at_ns");
    if (status == SLUICE_OK)
        status = take_map(self, map, json_object_get(cut, "map"));
    (void)snprintf(error, sizeof(error), "the previous backup belongs to another history: %s; make a full backup",
                   map != NULL ? map_history_cause_text(map->history.cause) : "");
    map_destroy(map);
    if (status != SLUICE_OK) {
        fail(self, status, status == SLUICE_GONE ? error : sluice_status_text(status));
    } else if (self->cuts == CUTS_MAX) {
        fail(self, SLUICE_BUSY, "the shards changed too fast for a backup, or kept losing their leaders; try again");
    } else {
        put_block(self, BACKUP_MAP, body, size, 0);
        follow_cut(self);
        send_part(self, false);
    }
}

static void take_part(struct image_writer *self, const uint8_t *body, size_t size)
{
    struct image_response response;
    if (size >= sizeof(response))
        memcpy(&response, body, sizeof(response));
    if (size < sizeof(response) || response.notes_size > size - sizeof(response)) {
        fail(self, SLUICE_INTERNAL, "a node sent a malformed part of a shard");
        return;
    }
    const size_t part_at = sizeof(response) + response.notes_size;
    for (size_t at = sizeof(response), length = 0; at < part_at; at += length + 1) {
        length = strnlen((const char *)body + at, part_at - at);
        put_block(self, BACKUP_NOTE, body + at, length, 0);
    }
    struct shard *shard = &self->shards[self->current];
    if (size > part_at)
        put_block(self, BACKUP_SHARD, body + part_at, size - part_at, response.versions);
    self->plan.versions += response.versions;
    self->plan.lost_entries += response.lost_entries;
    self->pass_bytes += size;
    self->token = response.token;
    shard->position = response.position;
    if (self->stage == IMAGE_PASS)
        self->plan.position = response.position;
    if (response.done != 0) {
        shard->sealed = self->stage != IMAGE_PASS;
        go_to(self, self->current + 1);
    }
    const bool last = self->stage == IMAGE_TAIL && self->current == self->shard_count;
    if (last)
        put_end(self);
    if (self->out.size > 0 || self->out_of_memory)
        send_part(self, last);
    else
        ask(self);
}

/* The shard has left the map, lost its memory or compacted its tail. A later cut tells which. */
static void pass_over(struct image_writer *self)
{
    self->shards[self->current].sealed = false;
    if (self->stage == IMAGE_TAIL)
        self->stage = IMAGE_CUT;
    go_to(self, self->current + 1);
    ask(self);
}

/* --- Requests --- */

/* True: there is nothing more to do for this response. */
static bool is_over(struct image_writer *self, const struct sluice_answer *answer)
{
    const enum sluice_status status = answer->status;
    self->asking = false;
    if (self->given_up)
        writer_free(self);
    else if (self->stage != IMAGE_CUT && (status == SLUICE_STALE_MAP || status == SLUICE_EPOCH_LOST ||
                                          (status == SLUICE_GONE && self->stage == IMAGE_TAIL)))
        pass_over(self);
    else if (status != SLUICE_OK)
        self->part(self->arg, NULL, false, answer);
    else
        return false;
    return true;
}

static void on_read(void *arg, const struct sluice_answer *answer)
{
    struct image_writer *self = arg;
    if (is_over(self, answer))
        return;
    if (self->stage == IMAGE_CUT)
        take_cut(self, answer->objects[0].data, answer->objects[0].data_size);
    else
        take_part(self, answer->objects[0].data, answer->objects[0].data_size);
}

/* The cut's map may have a shard that the client's lacks. */
struct read_job {
    struct job job;
    struct ask ask;
    struct change change;
    struct image_request request;
    enum wire_type type;
    uint32_t shard;
};

static void read_deinit(struct job *job)
{
    struct read_job *self = (struct read_job *)job;
    ask__cancel(&self->ask);
    change__deinit(&self->change);
}

static void read_go(struct job *job)
{
    struct read_job *self = (struct read_job *)job;
    const struct map_shard *shard = map_shard_find(job->client->map, self->shard);
    if (self->shard != MAP_GROUP && shard == NULL && change__renew(&self->change, job, read_go))
        return;
    job__ask(job, &self->ask, self->type, job__pass_reply);
    self->ask.target = ASK_SHARD;
    self->ask.shard = self->shard;
    self->ask.body = &self->request;
    self->ask.body_size = self->type == WIRE_TIME ? 0 : sizeof(self->request);
    ask__start(&self->ask);
}

static void send_request(struct image_writer *self, enum wire_type type, sluice_done done)
{
    struct sluice_call call = self->call;
    call.after_ns = MAX(call.after_ns, self->plan.seen_ns);
    self->asking = true;
    struct read_job *job = job__create(self->client, sizeof(*job), &call, done, self, read_deinit);
    if (job == NULL)
        return;
    job->request = self->request;
    job->type = type;
    job->shard = self->stage == IMAGE_CUT ? MAP_GROUP : self->shards[self->current].id;
    job__later(&job->job, read_go);
}

static void on_time(void *arg, const struct sluice_answer *answer)
{
    if (!is_over(arg, answer))
        send_request(arg, WIRE_IMAGE_READ, on_read);
}

/* A cut and a seal first get their leader's time, which is at or above every write that it has acknowledged. */
static void ask(struct image_writer *self)
{
    self->request = (struct image_request){.stage = self->stage,
                                           .token = self->token,
                                           .since_ns = self->plan.since_ns,
                                           .until_ns = self->stage == IMAGE_PASS ? self->plan.until_ns : self->cut_ns,
                                           .base_ns = self->plan.base_ns};
    /* A stream that is resumed takes over the readers that it has left on the nodes. Only a cut precedes the ID. */
    memcpy(&self->request.reader, self->plan.id, sizeof(self->request.reader));
    if (self->plan.number == 0)
        self->request.reader = random_next(&self->client->random);
    if (self->stage != IMAGE_CUT) {
        self->request.epoch = self->shards[self->current].epoch;
        self->request.position = self->shards[self->current].position;
    }
    if (self->token == 0 && (self->stage == IMAGE_CUT || self->stage == IMAGE_SEAL))
        send_request(self, WIRE_TIME, on_time);
    else
        send_request(self, WIRE_IMAGE_READ, on_read);
}

struct image_writer *image_writer_create(struct sluice_client *client, const struct sluice_call *call,
                                         const struct image_wanted *wanted, image_part part, void *arg)
{
    struct image_writer *self = malloc(sizeof(*self));
    if (self == NULL)
        return NULL;
    *self = (struct image_writer){.client = client, .call = *call, .part = part, .arg = arg, .stage = IMAGE_CUT};
    const char *error = image__plan_read(wanted, &self->plan, self->previous);
    ASSERT(error == NULL);
    self->call.admin = true;
    self->call.timeout_ms = call->timeout_ms != 0 ? call->timeout_ms : CLIENT_TIMEOUT_MS_MAX;
    self->seals = self->plan.number > 0 && self->plan.until_ns == 0;
    return self;
}

void image_writer_next(struct image_writer *self)
{
    ASSERT(!self->asking && !self->given_up);
    ask(self);
}
