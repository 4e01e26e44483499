/* The process that runs a lambda for a node. Here the lambda is loaded and its callbacks run; what they ask for goes
 * over the channel (channel__.h), and the node does it. Nothing that stands here is relied upon there. */
#include <fcntl.h>
#include <jansson.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/base/memory/shared_copies.h"
#include "core/lambda/effects/effects__.h"
#include "core/lambda/effects/totals__.h"
#include "core/lambda/process/channel__.h"
#include "core/lambda/process/child__.h"
#include "core/lambda/process/loans__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/run/query__.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/run/values__.h"
#include "core/lambda/sandbox/jail__.h"

#define BORROW_PAUSE_NS     (100 * NS_PER_MS)
#define ALWAYS_BORROW_BYTES (256U << 10)
#define KEPT_HEAP_BYTES_MAX (4U << 20)
#define KEPT_HEAP_SHARE     32U /* of the memory limit */

/* One run at a time. Its effects are gathered here, as in a node's own process, and go over together. */
static struct {
    struct channel *channel;
    struct lambda__library library;
    struct sluice_context context;
    bool codes; /* a delta codec is at work: what is taken is for what it gives, so that nothing else is asked for */
    uint64_t given;        /* bytes of that */
    uint64_t borrow_at_ns; /* before this time, it does not ask the node for small output buffers */
} self;

/* --- Talking to the node --------------------------------------------------------------------------------------------
 */

static void wait_turn(void)
{
    while (!channel_wait(self.channel, CHANNEL_PROCESS, UINT64_MAX))
        continue;
}

/* `bytes` lie in what is taken already where they are NULL. Returns the node's result when it is this side's turn
 * again. */
static int say(uint32_t operation, uint32_t count, uint64_t number, const void *bytes, uint64_t size)
{
    if (bytes != NULL)
        memcpy(channel_taken(self.channel), bytes, size);
    self.channel->member = self.context.member;
    self.channel->request =
        (struct channel_request){.operation = operation, .count = count, .number = number, .size = size};
    channel_pass(self.channel, CHANNEL_NODE);
    wait_turn();
    while (self.channel->unload != 0) {
        child__resource_unload(self.channel);
        self.channel->request = (struct channel_request){.operation = CHANNEL_UNLOADED};
        channel_pass(self.channel, CHANNEL_NODE);
        wait_turn();
    }
    return self.channel->result;
}

/* Any thread may write notes. */
static struct {
    pthread_mutex_t lock;
    atomic_bool running; /* the node waits for a run, and reads the ring every few milliseconds */
    pthread_t run_thread;
    uint64_t dropped; /* lines that found the ring full between runs */
} notes = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* The note is dropped (false) if the ring is full while the node is not reading it. */
static bool note_write(bool counter, int64_t delta, const char *text, size_t size)
{
    const struct channel_note head = {.counter = counter, .size = (uint32_t)size, .delta = delta};
    uint32_t whole = (uint32_t)(sizeof(head) + CHANNEL_ALIGNED(size));
    uint32_t noted = atomic_load(&self.channel->noted);
    while (noted + whole - atomic_load(&self.channel->heard) > CHANNEL_NOTES_BYTES) {
        if (!atomic_load(&notes.running))
            return false;
        if (pthread_equal(pthread_self(), notes.run_thread))
            (void)say(CHANNEL_HEAR, 0, 0, NULL, 0);
        else
            (void)usleep(1000);
    }
    for (uint32_t i = 0; i < sizeof(head); i++)
        *channel_note_byte(self.channel, noted + i) = ((const uint8_t *)&head)[i];
    for (uint32_t i = 0; i < size; i++)
        *channel_note_byte(self.channel, noted + (uint32_t)sizeof(head) + i) = (uint8_t)text[i];
    atomic_store(&self.channel->noted, noted + whole);
    return true;
}

/* Under the lock. */
static void note_dropped(void)
{
    char text[128];
    if (notes.dropped == 0)
        return;
    int size = snprintf(text, sizeof(text), "%llu lines were dropped: between runs, at most %u bytes can wait",
                        (unsigned long long)notes.dropped, CHANNEL_NOTES_BYTES);
    if (note_write(false, 0, text, (size_t)size))
        notes.dropped = 0;
}

static void note(bool counter, int64_t delta, const char *text, size_t size)
{
    pthread_mutex_lock(&notes.lock);
    note_dropped();
    if (!note_write(counter, delta, text, size))
        notes.dropped++;
    pthread_mutex_unlock(&notes.lock);
}

static void note_line(const char *format, va_list arguments)
{
    char text[LAMBDA_LOG_LINE_BYTES + 1];
    if (vsnprintf(text, sizeof(text), format, arguments) >= 0)
        note(false, 0, text, strlen(text));
}

/* --- What a lambda is offered ---------------------------------------------------------------------------------------
 */

static const struct channel_found *found_at(uint64_t address)
{
    return (const struct channel_found *)(uintptr_t)address;
}

static int ask(uint32_t operation, uint32_t count, uint64_t number, const char *text)
{
    self.channel->answer = 0;
    if (self.codes)
        return SLUICE_LAMBDA_FORBIDDEN;
    /* Longer than any that is good: one that is short enough to be sent, and just as bad. */
    size_t size = text == NULL ? 0 : strnlen(text, WIRE_KEY_BYTES_MAX + 2);
    return text == NULL ? SLUICE_LAMBDA_INVALID : say(operation, count, number, text, size);
}

/* Effects are gathered here, so this process fails the call at once. The node checks them again. */
static void child_deny_write(const char *key)
{
    (void)ask(CHANNEL_DENIED, 0, 0, key);
}

static int read_one(uint32_t operation, uint64_t number, const char *key, struct sluice_lambda_object *out)
{
    int result = ask(operation, 0, number, key);
    (void)child__loans_take(self.channel, &self.context);
    const struct channel_found *found = found_at(self.channel->answer);
    if (found != NULL)
        *out = found->object;
    else
        memset(out, 0, sizeof(*out));
    return result;
}

static int node_get(struct sluice_context *context, const char *key, struct sluice_lambda_object *out)
{
    (void)context;
    return read_one(CHANNEL_GET, 0, key, out);
}

static int child_get(struct sluice_context *context, const char *key, struct sluice_lambda_object *out)
{
    return lambda__rewrites_get(context, key, node_get, out);
}

static int child_get_version(struct sluice_context *context, const char *key, uint64_t version,
                             struct sluice_lambda_object *out)
{
    (void)context;
    return read_one(CHANNEL_GET_VERSION, version, key, out);
}

static int child_get_at(struct sluice_context *context, const char *key, uint64_t time_ns,
                        struct sluice_lambda_object *out)
{
    (void)context;
    return read_one(CHANNEL_GET_AT, time_ns, key, out);
}

static int child_load_state(struct sluice_context *context, const char *name, struct sluice_lambda_object *out)
{
    (void)context;
    return read_one(CHANNEL_STATE, 0, name, out);
}

/* A visitor may read on: the list stays until the run is over. */
static int visit_all(int result, sluice_visit visit, void *arg)
{
    for (const struct channel_found *found = found_at(self.channel->answer);
         result == 0 && found != NULL && visit(arg, &found->object) == 0;)
        found = found_at(found->next);
    return result;
}

static int child_list_at(struct sluice_context *context, const char *prefix, uint64_t time_ns, sluice_visit visit,
                         void *arg)
{
    (void)context;
    return visit == NULL ? SLUICE_LAMBDA_INVALID : visit_all(ask(CHANNEL_LIST, 0, time_ns, prefix), visit, arg);
}

static int child_list(struct sluice_context *context, const char *prefix, sluice_visit visit, void *arg)
{
    return child_list_at(context, prefix, context->event->object.time_ns, visit, arg);
}

static int child_history(struct sluice_context *context, const char *key, uint32_t limit, int with_values,
                         sluice_visit visit, void *arg)
{
    (void)context;
    return visit == NULL ? SLUICE_LAMBDA_INVALID
                         : visit_all(ask(CHANNEL_HISTORY, limit, with_values != 0, key), visit, arg);
}

static int child_snapshot_at(struct sluice_context *context, const char *const *keys, size_t count, uint64_t time_ns,
                             sluice_visit visit, void *arg)
{
    uint8_t *start = channel_taken(self.channel), *at = start;
    (void)context;
    if (visit == NULL || (count > 0 && keys == NULL) || count > WIRE_OPERATIONS_MAX)
        return SLUICE_LAMBDA_INVALID;
    if (self.codes)
        return SLUICE_LAMBDA_FORBIDDEN;
    for (size_t i = 0; i < count; i++) {
        if (keys[i] == NULL)
            return SLUICE_LAMBDA_INVALID;
        size_t size = strnlen(keys[i], WIRE_KEY_BYTES_MAX + 2);
        memcpy(at, keys[i], size);
        at[size] = '\0';
        at += size + 1;
    }
    self.channel->answer = 0;
    return visit_all(say(CHANNEL_SNAPSHOT, (uint32_t)count, time_ns, NULL, (uint64_t)(at - start)), visit, arg);
}

static int child_snapshot(struct sluice_context *context, const char *const *keys, size_t count, sluice_visit visit,
                          void *arg)
{
    return child_snapshot_at(context, keys, count, context->event->object.time_ns, visit, arg);
}

static int child_page(struct sluice_context *context, const struct sluice_query *query,
                      struct lambda_position *position, struct lambda__page *page)
{
    struct channel_query *asked = (struct channel_query *)(void *)channel_taken(self.channel);
    size_t size = strnlen(query->key, WIRE_KEY_BYTES_MAX + 2);
    (void)context;
    if (self.codes)
        return SLUICE_LAMBDA_FORBIDDEN;
    *asked = (struct channel_query){*query, *position};
    memcpy(asked + 1, query->key, size);
    int result = say(CHANNEL_QUERY, 0, 0, NULL, sizeof(*asked) + size);
    if (result != 0)
        return result;
    const struct channel_page *answer = (const struct channel_page *)(uintptr_t)self.channel->answer;
    *position = answer->position;
    for (const struct channel_found *found = found_at(answer->first); found != NULL && result == 0;
         found = found_at(found->next))
        result = lambda__page_add(page, &found->object);
    return result;
}

static int child_query(struct sluice_context *context, const struct sluice_query *query, sluice_visit visit, void *arg)
{
    return lambda__query_from(child_page, context, query, visit, arg);
}

static void child_log(struct sluice_context *context, const char *format, ...)
{
    va_list arguments;
    (void)context;
    va_start(arguments, format);
    note_line(format, arguments);
    va_end(arguments);
}

static void child_print(const struct sluice_host *host, const char *format, ...)
{
    va_list arguments;
    (void)host;
    va_start(arguments, format);
    note_line(format, arguments);
    va_end(arguments);
}

static void child_counter(struct sluice_context *context, const char *name, int64_t delta)
{
    (void)context;
    if (name != NULL)
        note(true, delta, name, strnlen(name, LAMBDA_LOG_LINE_BYTES));
}

static int child_give(struct sluice_context *context, const void *bytes, uint64_t size)
{
    (void)context;
    if (!self.codes || (bytes == NULL && size > 0) || size > WIRE_VALUE_BYTES_MAX)
        return SLUICE_LAMBDA_INVALID;
    if (size > 0)
        memmove(channel_taken(self.channel), bytes, size);
    self.given = size;
    return 0;
}

/* A node that has run out of shared values stays so for long, and each request costs two context switches. */
static struct lambda__value *borrow_output(struct sluice_context *context, uint64_t size)
{
    if (self.codes || (size < ALWAYS_BORROW_BYTES && clock_monotonic_ns() < self.borrow_at_ns))
        return NULL;
    if (say(CHANNEL_OUTPUT, 0, size, NULL, 0) == 0)
        return child__loans_take(self.channel, context);
    self.borrow_at_ns = clock_monotonic_ns() + BORROW_PAUSE_NS;
    return NULL;
}

static int child_resource(struct sluice_context *context, const struct sluice_resource *resource, const char *key,
                          struct sluice_loaded *out)
{
    if (!self.codes)
        return child__resource(self.channel, say, context, resource, key, out);
    *out = (struct sluice_loaded){.error = "a delta codec cannot use resources"};
    return SLUICE_LAMBDA_FORBIDDEN;
}

static int child_extend_deadline(struct sluice_context *context, uint64_t duration_ns)
{
    (void)context;
    return self.codes ? SLUICE_LAMBDA_FORBIDDEN : say(CHANNEL_EXTEND, 0, duration_ns, NULL, 0);
}

/* The rest is as in a node's own process: effects and words of failure are gathered in the context. */
static void offer(struct sluice_host *host)
{
    host->get = child_get;
    host->get_version = child_get_version;
    host->get_at = child_get_at;
    host->list = child_list;
    host->history = child_history;
    host->snapshot = child_snapshot;
    host->list_at = child_list_at;
    host->snapshot_at = child_snapshot_at;
    host->query = child_query;
    host->log = child_log;
    host->print = child_print;
    host->counter = child_counter;
    host->give = child_give;
    host->resource = child_resource;
    host->extend_deadline = child_extend_deadline;
    host->conventions = self.channel->conventions;
    lambda__values_borrow_with(borrow_output);
    /* What a run is given lies where the next one's will. */
    host->keep = NULL;
    host->let_go = NULL;
}

/* --- Start, runs, end -----------------------------------------------------------------------------------------------
 */

static void step(char which)
{
    atomic_store(&self.channel->step, (uint32_t)which);
}

/* What the node has written for the start (process.c), taken out of its way. */
static bool introduced(char **config, struct lambda__watch wanted[LAMBDA_WATCHES_MAX], size_t *count)
{
    const char *at = (const char *)channel_given(self.channel);
    *config = strdup(at);
    *count = 0;
    at += strlen(at) + 1;
    self.context.deny_write = child_deny_write;
    self.context.permissions = *at == '\0' ? NULL : json_loads(at, 0, NULL);
    if (*at != '\0' && self.context.permissions == NULL)
        return false;
    for (at += strlen(at) + 1; *at != '\0' && *count < LAMBDA_WATCHES_MAX; at += strlen(at) + 1) {
        wanted[*count] = (struct lambda__watch){.kind = *at - '0', .text = strdup(at + 1)};
        if (wanted[(*count)++].text == NULL)
            return false;
    }
    return *config != NULL;
}

/* `file` is what the loader gets, of a library that was read. */
static bool load(int file, char error[LAMBDA__ERROR_BYTES])
{
    struct lambda__watch wanted[LAMBDA_WATCHES_MAX];
    char *config, name[32];
    size_t count;
    if (!introduced(&config, wanted, &count)) {
        snprintf(error, LAMBDA__ERROR_BYTES, "no memory");
        return false;
    }
    step(CHILD_STEP_LOAD);
    if (lambda__library_load(&self.library, jail_path(file, name), error, LAMBDA__ERROR_BYTES) != SLUICE_OK)
        return false;
    offer(&self.library.host);
    step(CHILD_STEP_INITIALIZE);
    return lambda__library_initialize(&self.library, config, error, LAMBDA__ERROR_BYTES) == SLUICE_OK &&
           lambda__watches_equal(&self.library, wanted, count, error, LAMBDA__ERROR_BYTES);
}

static void begin(struct sluice_context *context)
{
    context->last_read_final = false;
    memset(&context->outbox, 0, sizeof(context->outbox));
    context->error[0] = '\0';
    context->reads_only = self.channel->reads_only != 0;
    context->refused = false;
    context->load_state = child_load_state;
    lambda__reads_clear(&context->reads);
    atomic_store(&notes.running, true);
    pthread_mutex_lock(&notes.lock);
    note_dropped();
    pthread_mutex_unlock(&notes.lock);
}

/* What it made lies there already. */
static void code(sluice_delta_function function)
{
    static const struct sluice_event none = {.size = sizeof(none)};
    struct sluice_context *context = &self.context;
    begin(context);
    context->event = &none;
    self.given = UINT64_MAX;
    self.codes = true;
    int result = function == NULL ? SLUICE_LAMBDA_NOT_FOUND
                                  : function(context, (const struct sluice_delta *)(uintptr_t)self.channel->answer,
                                             self.library.delta_closure);
    self.codes = false;
    atomic_store(&notes.running, false);
    const char *why = function == NULL            ? "it registered no such function"
                      : result != 0               ? NULL
                      : context->outbox.count > 0 ? "a delta codec changes nothing but what it is asked for"
                      : self.given == UINT64_MAX  ? "it returned 0 and gave nothing"
                                                  : NULL;
    lambda__arena_free(&context->outbox.arena);
    if (why != NULL)
        snprintf(context->error, sizeof(context->error), "%s", why);
    if (result == 0 && why == NULL)
        (void)say(CHANNEL_DONE, 0, 0, NULL, self.given);
    else
        (void)say(CHANNEL_FAILED, 0, (uint64_t)result, context->error, strlen(context->error));
}

static void run(bool warms)
{
    struct sluice_context *context = &self.context;
    begin(context);
    context->event = (const struct sluice_event *)(uintptr_t)self.channel->answer;
    (void)child__loans_take(self.channel, context);
    context->events = (const struct sluice_event *const *)(uintptr_t)self.channel->events;
    context->event_count = self.channel->event_count;
    context->member = context->callback_member = (uint16_t)self.channel->member;
    context->reads_only |= warms;
    int result = (warms ? lambda__library_warm : lambda__library_call)(&self.library, context, context->event);
    atomic_store(&notes.running, false);
    uint32_t count = context->outbox.count + context->outbox.state_count;
    uint64_t size = result == 0 ? lambda__effects_lay(&context->outbox, channel_taken(self.channel)) : 0;
    lambda__arena_free(&context->outbox.arena);
    lambda__arena_free(&context->arena);
    if (result != 0)
        jail_explain(context->error, sizeof(context->error));
    if (result == 0)
        (void)say(CHANNEL_DONE, count, 0, NULL, size);
    else
        (void)say(CHANNEL_FAILED, 0, (uint64_t)result, context->error, strlen(context->error));
}

/* glibc returns free memory beyond 128 KiB to the kernel, so each run would fault in the pages of its values again.
 * Freeing one mapped block raises that threshold to twice its size. mallopt would also keep it from rising further. */
static void keep_free_heap(const struct lambda_limits *limits)
{
    void *volatile block = malloc(MIN(((size_t)limits->memory_mib << 20) / KEPT_HEAP_SHARE, KEPT_HEAP_BYTES_MAX) / 2);
    free(block);
}

int child__run(int argc, char **argv)
{
    char error[LAMBDA__ERROR_BYTES];
    (void)argc;
    bool good = lambda__library_read(&self.library, argv[2], error, sizeof(error)) == SLUICE_OK;
    int file = open(lambda__library_file(&self.library, argv[2]), O_RDONLY | O_CLOEXEC);
    const bool has_adapter = self.library.source.text != NULL;
    int channel = child__loans_open(has_adapter);
    void *memory = mmap(NULL, CHANNEL_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, channel, 0);
    if (file < 0 || memory == MAP_FAILED)
        return 2;
    close(channel);
    self.channel = memory;
    notes.run_thread = pthread_self();
    step(CHILD_STEP_JAIL);
    if (has_adapter && jail_hide_page_frames())
        shared_copies_init();
    const struct lambda_limits limits = jail_limit_lambda(false);
    jail_enter(&limits, file, self.library.source.folders);
    if (getppid() != (pid_t)self.channel->node)
        return 2; /* it died before it could take this process along */
    wait_turn();
    if (!good || !load(file, error)) {
        jail_explain(error, sizeof(error));
        (void)say(CHANNEL_REFUSED, 0, 0, error, strlen(error));
        _exit(0);
    }
    close(file);
    keep_free_heap(&limits);
    (void)say(CHANNEL_READY, self.library.single_threaded, (uint64_t)(uintptr_t)memory, NULL, 0);
    for (uint32_t task; (task = self.channel->task) != CHANNEL_END;) {
        if (task == CHANNEL_EVENT || task == CHANNEL_WARM)
            run(task == CHANNEL_WARM);
        else if (task == CHANNEL_DECLARED)
            (void)say(CHANNEL_DONE, 0, 0, NULL,
                      lambda__library_declared(&self.library, (char *)channel_taken(self.channel)));
        else
            code(task == CHANNEL_DIFF ? self.library.diff : self.library.apply);
    }
    child__resources_unload_all();
    lambda__library_close(&self.library);
    /* Without exit handlers, which may be the file's. */
    _exit(0);
}
