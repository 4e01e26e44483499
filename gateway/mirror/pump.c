/* Moves the pages of one mirror. Several travel at once, each on its own connection, and the target stores them in
 * order: a push holds back a page's last byte until the previous page is acknowledged, and a pull asks for the next
 * page as soon as it has the head of the previous one. */
#include <sys/param.h>

#include "core/base/log/log.h"
#include "gateway/mirror/remote__.h"
#include "gateway/mirror/sender__.h"

#define WINDOW         4u
#define BUDGET_MIN     (32u << 10)
#define BUDGET_FIRST   (256u << 10)
#define GROWTH_MAX     8u
#define QUICK_TRIPS    10u /* a page waits a round trip for each page before it */
#define QUICK_MIN_NS   NS_PER_S
#define QUICK_MAX_NS   (5 * NS_PER_S)
#define SLOW_FACTOR    3u
#define SLOW_STORE_NS  (250 * NS_PER_MS)
#define SLOW_READ_NS   (5 * NS_PER_S)
#define STORE_NS_MAX   (STEP_TIMEOUT_S * NS_PER_S / 3 * 2)
#define ACKNOWLEDGE_NS (500 * NS_PER_MS)
#define RESPITE_NS     (15 * NS_PER_S)
#define TICK_MS        100u
#define RETRY_MIN_NS   (200 * NS_PER_MS)
#define RETRY_MAX_NS   (5 * NS_PER_S)
#define CEILING_NS     (600 * NS_PER_S) /* a proxy's body limit may have been raised by then */
#define SCAN_PAUSE_NS  (20 * NS_PER_MS) /* after a scan that found nothing to send */

struct transfer {
    struct exchange exchange;
    struct position to;
    bool known; /* `to` is set */
    bool more, done;
    CURLcode result;
    uint64_t started_ns;
    uint64_t stores_ns; /* the pump's, at the start */
};

struct pump {
    struct runner *runner;
    struct local_store *store;
    const struct map_mirror *end;
    struct settings settings;
    struct sender sender;
    CURLM *multi;
    struct transfer transfers[WINDOW]; /* a ring */
    size_t first, count, budget;
    size_t ceiling; /* of the budget, after a page was refused as too large */
    uint64_t ceiling_end_ns;
    struct position sent;    /* where the last page that was started ends */
    struct position scanned; /* at or beyond it; nothing in between is to be sent */
    json_t *state;           /* the target's */
    bool more;               /* the source has more beyond `scanned` */
    bool changed;            /* it may have by now */
    bool unacknowledged;     /* the source has not seen `state` */
    bool reads_slowly;       /* the last page of a push took SLOW_READ_NS to prepare */
    bool commits_slowly;     /* the last acknowledgement of a push took SLOW_STORE_NS */
    struct sluice_watch *watch;
    uint64_t started_ns, allowed_ns, acknowledged_ns, retry_ns;
    uint64_t extra_wait_s;  /* for responses, since a page has timed out */
    uint64_t stores_ns;     /* the sum of the long waits for either cluster's store */
    uint64_t round_trip_ns; /* the shortest TCP handshake of this session */
};

static struct transfer *transfer_at(struct pump *self, size_t index)
{
    return &self->transfers[(self->first + index) % WINDOW];
}

static void drop_first(struct pump *self)
{
    struct transfer *transfer = transfer_at(self, 0);
    (void)curl_multi_remove_handle(self->multi, transfer->exchange.curl);
    remote__close(&transfer->exchange);
    self->first++;
    self->count--;
}

static void report(struct pump *self, const char *error)
{
    struct runner *runner = self->runner;
    pthread_mutex_lock(&runner->lock);
    if (error[0] != '\0' && runner->error[0] == '\0')
        LOG_WARN("mirror", "the mirror %s is failing, and keeps retrying: %s", self->end->name, error);
    else if (error[0] == '\0' && runner->error[0] != '\0')
        LOG_INFO("mirror", "the mirror %s works again", self->end->name);
    (void)snprintf(runner->error, sizeof(runner->error), "%s", error);
    pthread_mutex_unlock(&runner->lock);
}

/* Takes the target's state. Unless the target is at `expected`, the pages in flight are dropped. */
static bool follow(struct pump *self, json_t *taken, const struct position *expected)
{
    json_auto_t *state = taken;
    struct position position;
    if (state == NULL)
        return false;
    if (!position_read(json_object_get(state, "position"), &position))
        return local__fail(self->store, SLUICE_INVALID, "the target's position is malformed");
    bool in_step = expected != NULL && position_equal(&position, expected), displaced = false;
    if (!in_step && !self->end->target && !sender__is_displaced(self->store, self->end, state, &displaced))
        return false;
    if (displaced)
        return sender__refuse(self->store);
    if (self->state != NULL && member_number(state, "gap_count") > member_number(self->state, "gap_count"))
        LOG_WARN("mirror", "the mirror %s has a gap: the source no longer has all unsent versions", self->end->name);
    json_decref(self->state);
    self->state = json_incref(state);
    self->unacknowledged = true;
    if (in_step)
        return true;
    while (self->count > 0)
        drop_first(self);
    self->sent = self->scanned = position;
    self->more = true;
    self->started_ns = self->sender.renewed_ns = 0;
    return true;
}

/* A smaller page would wait as long for a slow disk, so this time does not count against the link. */
static void note_store_wait(struct pump *self, uint64_t took_ns)
{
    if (took_ns >= SLOW_STORE_NS)
        self->stores_ns += took_ns;
}

static bool acknowledge(struct pump *self)
{
    const uint64_t began_ns = clock_monotonic_ns();
    const bool good = source__acknowledge(self->store, self->end, self->state);
    const uint64_t took_ns = clock_monotonic_ns() - began_ns;
    note_store_wait(self, took_ns);
    self->commits_slowly = took_ns >= SLOW_STORE_NS;
    return good;
}

/* Postpones acknowledgements and new nonces within a large object. On a slow disk, both would be due for each chunk,
 * and their commits would take most of the time. */
static uint64_t respite_ns(const struct pump *self)
{
    return self->commits_slowly && self->sent.offset != 0 ? RESPITE_NS : 0;
}

static bool acknowledgement_due(struct pump *self)
{
    uint64_t now = clock_monotonic_ns();
    if (!self->unacknowledged || now < self->acknowledged_ns + ACKNOWLEDGE_NS + respite_ns(self))
        return false;
    self->unacknowledged = false;
    self->acknowledged_ns = now;
    return true;
}

/* --- Starting a page --- */

static void note_page(struct pump *self, struct transfer *transfer, const struct page *page, uint64_t size)
{
    note_store_wait(self, page->read_ms * NS_PER_MS);
    transfer->known = true;
    transfer->to = self->sent = self->scanned = page->to;
    transfer->more = self->more = page->more;
    if (self->settings.bandwidth != 0)
        self->allowed_ns = transfer->started_ns + size * NS_PER_S / self->settings.bandwidth;
}

static size_t budget_of(const struct pump *self)
{
    size_t budget = clock_monotonic_ns() < self->ceiling_end_ns ? MIN(self->budget, self->ceiling) : self->budget;
    return self->settings.bandwidth == 0 ? budget : MIN(budget, self->settings.bandwidth);
}

static bool heartbeat_due(const struct pump *self)
{
    return self->started_ns == 0 || clock_monotonic_ns() >= self->started_ns + self->settings.heartbeat_ns;
}

/* Leaves the request empty if there is nothing to say. */
static bool prepare_push(struct pump *self, struct transfer *transfer)
{
    struct page page = {.from = self->sent, .to = sender__unstamped(self->scanned)};
    struct emit records = {0};
    if (!source__may_send(self->store, self->state))
        return false;
    self->settings.wanted = member_number(self->state, "wanted");
    bool good = source__read(self->store, self->end, &self->settings, budget_of(self), &page, &records);
    local__begin_step(self->store);
    bool due = records.out.size > 0 || page.more || self->sent.shard != 0 || heartbeat_due(self);
    self->sender.respite_ns = page.to.offset != 0 ? respite_ns(self) : 0;
    good = good && (!due || sender__stamp(&self->sender, self->store, self->end, self->state, &page.to));
    const uint64_t took_ns = clock_monotonic_ns() - transfer->started_ns;
    note_store_wait(self, took_ns);
    self->reads_slowly = took_ns >= SLOW_READ_NS;
    if (good && due) {
        page_write(&page, &transfer->exchange.request);
        transfer->exchange.held = self->count > 0;
        note_page(self, transfer, &page, transfer->exchange.request.out.size);
    } else if (good) {
        self->scanned = page.to;
        self->more = false;
        self->allowed_ns = clock_monotonic_ns() + SCAN_PAUSE_NS;
    }
    emit_free(&records);
    return good;
}

static void prepare_pull(struct pump *self, struct transfer *transfer)
{
    json_auto_t *request =
        json_pack("{s:o, s:I, s:O, s:O*, s:b, s:b, s:I}", "from", position_json(&self->sent), "budget",
                  (json_int_t)budget_of(self), "options", json_object_get(self->end->document, "options"), "state",
                  acknowledgement_due(self) ? self->state : NULL, "hides_restated", true, "takes_all_marks", true,
                  "wanted", (json_int_t)member_number(self->state, "wanted"));
    emit_json(&transfer->exchange.request, request);
    self->more = false;
}

static bool start_page(struct pump *self)
{
    struct transfer *transfer = transfer_at(self, self->count);
    struct exchange *exchange = &transfer->exchange;
    *transfer = (struct transfer){.started_ns = clock_monotonic_ns(), .stores_ns = self->stores_ns};
    self->changed = false;
    if (self->end->target)
        prepare_pull(self, transfer);
    else if (!prepare_push(self, transfer))
        return false;
    else if (!transfer->known)
        return true;
    self->count++;
    self->started_ns = transfer->started_ns;
    exchange->extra_wait_s = self->extra_wait_s;
    if (!remote__open(self->store, self->end, "page", exchange))
        return false;
    /* Pages are paced as a whole; this spreads out a single value that is larger than a page. */
    remote__limit_rate(exchange, self->settings.bandwidth, self->end->target);
    return curl_multi_add_handle(self->multi, exchange->curl) == CURLM_OK || local__no_memory(self->store);
}

/* Transfers pause while a push reads, and are lost if the read fails, so a slow source does not read ahead. */
static bool page_wanted(const struct pump *self)
{
    if (self->count == 0)
        return self->more || self->changed || heartbeat_due(self);
    return self->more && self->count < WINDOW && !self->reads_slowly;
}

/* --- Finishing a page --- */

static struct slice response_of(const struct transfer *transfer)
{
    return (struct slice){transfer->exchange.response.out.data, transfer->exchange.response.out.size};
}

static void note_round_trip(struct pump *self, CURL *curl)
{
    long connects = 0;
    curl_off_t resolved_us = 0, connected_us = 0;
    curl_easy_getinfo(curl, CURLINFO_NUM_CONNECTS, &connects);
    curl_easy_getinfo(curl, CURLINFO_NAMELOOKUP_TIME_T, &resolved_us);
    curl_easy_getinfo(curl, CURLINFO_CONNECT_TIME_T, &connected_us);
    if (connects > 0 && connected_us >= resolved_us)
        self->round_trip_ns = MIN(self->round_trip_ns, (uint64_t)(connected_us - resolved_us) * NS_PER_US);
}

/* Pages grow while they are quick. Larger ones would leave the link idle for longer whenever the first page's
 * connection gets less than its share. The target took `store_ns`, and must store a page within a step's timeout. */
static void adapt_budget(struct pump *self, const struct transfer *transfer, uint64_t store_ns)
{
    uint64_t took = clock_monotonic_ns() - transfer->started_ns;
    took -= MIN(took, self->stores_ns - transfer->stores_ns);
    size_t size = transfer->exchange.request.out.size + transfer->exchange.response.out.size;
    uint64_t quick = MAX(QUICK_TRIPS * self->round_trip_ns, QUICK_MIN_NS);
    size_t growth = MIN(1 + quick / (took + 1), MIN(STORE_NS_MAX / (store_ns + 1), GROWTH_MAX));
    if (took > SLOW_FACTOR * quick || store_ns > STORE_NS_MAX)
        self->budget = MAX(MIN(self->budget, size / 2), BUDGET_MIN);
    else if (took < quick && transfer->more)
        self->budget = MIN(MAX(self->budget, size * growth), PAGE_BYTES_MAX);
}

/* A proxy refused the page's size. Its versions go again in smaller pages, unless it has only one. */
static bool shrink_pages(struct pump *self, const struct transfer *transfer)
{
    const struct slice body = {transfer->exchange.request.out.data, transfer->exchange.request.out.size};
    struct page page;
    struct sluice_object first;
    size_t offset = 0;
    if (!page_peek(body, &page) || !page_next_record(&page, &offset, &first))
        return false;
    if (offset == page.records.size)
        return local__fail(self->store, SLUICE_TOO_LARGE, "%s, or exclude the value with --max-size (sending %s%.*s)",
                           self->store->why, self->end->prefix, (int)first.key_size, first.key);
    self->ceiling = MIN(budget_of(self), body.size) / 2;
    self->ceiling_end_ns = clock_monotonic_ns() + CEILING_NS;
    return follow(self, json_incref(self->state), NULL);
}

/* The other cluster may need longer than any fixed timeout for a page, so each attempt waits twice as long. */
static void adapt_wait(struct pump *self, const struct transfer *transfer)
{
    const uint64_t took_s = (clock_monotonic_ns() - transfer->started_ns) / NS_PER_S;
    if (transfer->result == CURLE_OPERATION_TIMEDOUT && took_s >= SILENCE_S + self->extra_wait_s)
        self->extra_wait_s += SILENCE_S + self->extra_wait_s;
    else if (transfer->result == CURLE_OK && took_s < STEP_TIMEOUT_S)
        self->extra_wait_s = 0;
}

static bool finish_page(struct pump *self)
{
    struct transfer *transfer = transfer_at(self, 0);
    adapt_wait(self, transfer);
    if (!remote__succeeded(self->store, &transfer->exchange, transfer->result))
        return self->store->status == SLUICE_TOO_LARGE && shrink_pages(self, transfer);
    if (!transfer->known)
        return remote__refuse_foreign(self->store, 200);
    const uint64_t began_ns = clock_monotonic_ns();
    json_t *state = self->end->target ? target__store(self->store, self->end, response_of(transfer))
                                      : remote__json(self->store, &transfer->exchange);
    /* A source that had something is asked again at once. */
    self->changed |= member_number(state, "versions") != member_number(self->state, "versions");
    note_round_trip(self, transfer->exchange.curl);
    const uint64_t store_ns =
        self->end->target ? clock_monotonic_ns() - began_ns : member_number(state, "store_ms") * NS_PER_MS;
    note_store_wait(self, store_ns);
    adapt_budget(self, transfer, store_ns);
    drop_first(self);
    if (!follow(self, state, &transfer->to))
        return false;
    if (self->count > 0)
        remote__release(&transfer_at(self, 0)->exchange);
    self->retry_ns = RETRY_MIN_NS;
    report(self, "");
    return true;
}

static void perform(struct pump *self)
{
    int left;
    for (size_t i = 0; i < self->count; i++)
        remote__pace(&transfer_at(self, i)->exchange);
    (void)curl_multi_perform(self->multi, &left);
    for (const CURLMsg *message; (message = curl_multi_info_read(self->multi, &left)) != NULL;) {
        for (size_t i = 0; i < self->count; i++) {
            struct transfer *transfer = transfer_at(self, i);
            if (transfer->exchange.curl == message->easy_handle) {
                transfer->done = true;
                transfer->result = message->data.result;
            }
        }
    }
    struct transfer *last = transfer_at(self, self->count - 1);
    struct page page;
    if (!last->known && page_peek(response_of(last), &page)) {
        curl_off_t size = -1;
        curl_easy_getinfo(last->exchange.curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &size);
        note_page(self, last, &page, size < 0 ? budget_of(self) : MIN((uint64_t)size, WIRE_BODY_BYTES_MAX));
    }
}

/* --- Waiting --- */

static void stop_watch(struct pump *self)
{
    if (self->watch != NULL)
        sluice_watch_stop(self->watch);
    self->watch = NULL;
}

static void on_event(void *arg, const struct sluice_watch_event *event)
{
    struct pump *self = arg;
    if (event->type == SLUICE_WATCH_PROGRESS || event->type == SLUICE_WATCH_READY)
        return;
    if (event->type == SLUICE_WATCH_END)
        self->watch = NULL;
    stop_watch(self);
    self->changed = true;
}

/* Only while a push is idle, so that a busy source does not send each version's metadata twice. */
static void watch_source(struct pump *self)
{
    uint64_t every = self->settings.every_ns;
    if (every != 0) {
        self->changed = sluice_now_ns(self->store->client) / every > self->scanned.time / every;
        return;
    }
    char cursor[EMIT_U64_BYTES], error[256];
    emit_u64_text(self->scanned.time, cursor);
    const struct sluice_watch_options options = {.kind = WIRE_PATTERN_PREFIX,
                                                 .pattern = self->end->prefix,
                                                 .pattern_size = strlen(self->end->prefix),
                                                 .cursor = cursor};
    if (self->watch == NULL &&
        sluice_watch_start(self->store->client, &options, on_event, self, &self->watch, error) != SLUICE_OK)
        self->watch = NULL; /* the heartbeat finds the changes */
}

static void wait_for_work(struct pump *self)
{
    static const bool never;
    uint64_t now = clock_monotonic_ns(),
             paced_ms = (self->allowed_ns - MIN(now, self->allowed_ns) + NS_PER_MS - 1) / NS_PER_MS;
    bool wanted = page_wanted(self);
    uint32_t pause_ms = wanted ? (uint32_t)MIN(paced_ms, TICK_MS) : TICK_MS;
    if (self->count > 0) {
        (void)curl_multi_poll(self->multi, NULL, 0, (int)pause_ms, NULL);
        sluice_process(self->store->client);
        return;
    }
    if (!wanted && !self->end->target)
        watch_source(self);
    (void)sluice_wait(self->store->client, wanted ? &never : &self->changed, pause_ms);
}

/* --- The thread --- */

static bool turn(struct pump *self)
{
    local__begin_step(self->store);
    if (self->count > 0)
        perform(self);
    if (!self->end->target && acknowledgement_due(self))
        return acknowledge(self);
    if (page_wanted(self) && clock_monotonic_ns() >= self->allowed_ns)
        return start_page(self);
    /* After the window is refilled, because storing a page blocks, and the link needs work for that time. */
    if (self->count > 0 && transfer_at(self, 0)->done)
        return finish_page(self);
    wait_for_work(self);
    return true;
}

/* Until an error, or until the runner is stopped. */
static void run_session(struct pump *self)
{
    struct local_store *store = self->store;
    local__begin_step(store);
    if (!local__connect(store) ||
        !settings__read(store, json_object_get(self->end->document, "options"), &self->settings))
        return;
    self->multi = curl_multi_init();
    self->round_trip_ns = QUICK_MAX_NS / QUICK_TRIPS;
    json_t *state = self->end->target ? target__store(store, self->end, (struct slice){0})
                                      : remote__call(store, self->end, "page", NULL);
    bool good = follow(self, state, NULL) && (self->multi != NULL || local__no_memory(store));
    while (good && !atomic_load(store->stop))
        good = turn(self);
    if (self->count > 0)
        self->budget = MAX(MIN(self->budget / 2, BUDGET_FIRST), BUDGET_MIN);
    while (self->count > 0)
        drop_first(self);
    stop_watch(self);
    curl_multi_cleanup(self->multi);
    settings__free(&self->settings);
}

void *pump__run(void *arg)
{
    struct runner *runner = arg;
    struct pump self = {.runner = runner,
                        .store = &runner->store,
                        .end = &runner->end,
                        .budget = BUDGET_FIRST,
                        .retry_ns = RETRY_MIN_NS};
    for (uint64_t again_ns = 0; !atomic_load(&runner->stop);) {
        if (clock_monotonic_ns() < again_ns) {
            nanosleep(&(struct timespec){.tv_nsec = TICK_MS * NS_PER_MS}, NULL);
            continue;
        }
        run_session(&self);
        if (!atomic_load(&runner->stop))
            report(&self, self.store->why);
        again_ns = clock_monotonic_ns() + self.retry_ns;
        self.retry_ns = MIN(self.retry_ns * 2, RETRY_MAX_NS);
    }
    json_decref(self.state);
    local__close(self.store);
    atomic_store(&runner->ended, true);
    return NULL;
}
