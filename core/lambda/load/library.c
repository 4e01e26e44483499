#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/lambda/load/shadow__.h"
#include "core/lambda/run/copies__.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/run/members__.h"
#include "core/lambda/timers/timed__.h"

static void words_set(struct lambda__library *self, const char *format, va_list arguments)
{
    vsnprintf(self->words, sizeof(self->words), format, arguments);
    for (char *at = self->words; *at != '\0'; at++)
        if ((unsigned char)*at < 0x20 && *at != '\n')
            *at = ' ';
}

static void words_print(struct lambda__library *self, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void words_print(struct lambda__library *self, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    words_set(self, format, arguments);
    va_end(arguments);
}

/* A resource that gets no warm-up is loaded by the first run that needs it. */
static int warm_up_add(struct lambda__library *self, const char *key, struct lambda__watch watch)
{
    key += key[0] == '/';
    if (watch.callback == NULL || self->warm_up_count == LAMBDA__DECLARED_MAX || strlen(key) > WIRE_KEY_BYTES_MAX)
        return SLUICE_LAMBDA_INVALID;
    watch.text = strdup(key);
    if (watch.text == NULL)
        return SLUICE_LAMBDA_MEMORY;
    self->warm_ups[self->warm_up_count++] = watch;
    return 0;
}

static int watch_add(const struct sluice_host *host, int kind, const char *text, struct lambda__watch watch)
{
    struct lambda__library *self = host->self;
    if (!self->initializing)
        return SLUICE_LAMBDA_INVALID;
    if (text == NULL || (watch.callback == NULL && watch.batch_callback == NULL)) {
        words_print(self, "watch %zu has no %s", self->watch_count + 1, text == NULL ? "pattern" : "callback");
        return SLUICE_LAMBDA_INVALID;
    }
    if (kind == SLUICE_WARM_UP)
        return warm_up_add(self, text, watch);
    if (self->watch_count == LAMBDA_WATCHES_MAX) {
        words_print(self, "a lambda registers at most %u watches", LAMBDA_WATCHES_MAX);
        return SLUICE_LAMBDA_INVALID;
    }
    /* Keys may be given with a leading slash, which the store ignores. */
    if (kind != SLUICE_REGEX && text[0] == '/')
        text++;
    size_t size = strlen(text);
    watch.kind = kind;
    char error[256];
    enum sluice_status status = pattern_compile(kind, text, size, &watch.pattern, error, sizeof(error));
    if (status != SLUICE_OK) {
        words_print(self, "watch \"%.200s\": %s", text, error);
        return status == SLUICE_MEMORY ? SLUICE_LAMBDA_MEMORY : SLUICE_LAMBDA_INVALID;
    }
    if (!text_utf8_valid(text, size)) {
        pattern_destroy(watch.pattern);
        words_print(self, "watch %zu: a prefix must be UTF-8", self->watch_count + 1);
        return SLUICE_LAMBDA_INVALID;
    }
    watch.text = strdup(text);
    if (watch.text == NULL) {
        pattern_destroy(watch.pattern);
        return SLUICE_LAMBDA_MEMORY;
    }
    self->watches[self->watch_count++] = watch;
    return 0;
}

static int host_watch(const struct sluice_host *host, int kind, const char *text, sluice_callback callback,
                      void *closure)
{
    return watch_add(host, kind, text, (struct lambda__watch){.callback = callback, .closure = closure});
}

static int host_watch_batch(const struct sluice_host *host, int kind, const char *text, sluice_batch_callback callback,
                            void *closure)
{
    return watch_add(host, kind, text, (struct lambda__watch){.batch_callback = callback, .closure = closure});
}

static int host_deltas(const struct sluice_host *host, sluice_delta_function apply, sluice_delta_function diff,
                       void *closure)
{
    struct lambda__library *self = host->self;
    if (!self->initializing)
        return SLUICE_LAMBDA_INVALID;
    if (apply == NULL || self->apply != NULL) {
        words_print(self, apply == NULL ? "a delta codec needs a function that applies patches"
                                        : "a lambda is one delta codec at most");
        return SLUICE_LAMBDA_INVALID;
    }
    if (self->watch_count == LAMBDA_WATCHES_MAX) {
        words_print(self, "a lambda registers at most %u watches, a delta codec counts as one", LAMBDA_WATCHES_MAX);
        return SLUICE_LAMBDA_INVALID;
    }
    struct lambda__watch watch = {.kind = MAP_WATCH_DELTAS, .text = strdup(diff == NULL ? "apply" : "apply, diff")};
    if (watch.text == NULL)
        return SLUICE_LAMBDA_MEMORY;
    self->watches[self->watch_count++] = watch;
    self->apply = apply;
    self->diff = diff;
    self->delta_closure = closure;
    return 0;
}

static void host_error(const struct sluice_host *host, const char *format, ...)
{
    struct lambda__library *self = host->self;
    if (!self->initializing)
        return;
    va_list arguments;
    va_start(arguments, format);
    words_set(self, format, arguments);
    va_end(arguments);
}

static void host_print(const struct sluice_host *host, const char *format, ...)
{
    const struct lambda__library *self = host->self;
    if (self->slot == NULL)
        return;
    va_list arguments;
    va_start(arguments, format);
    lambda__vprint(self->slot, format, arguments);
    va_end(arguments);
}

/* The loader names the file by the path where it was put, which says nothing to whoever uploaded it. */
static void loader_words(const struct lambda__library *self, const char *path, char *error, size_t error_size)
{
    const char *words = dlerror();
    if (words == NULL)
        words = "the dynamic loader failed without an error message";
    size_t size = strlen(path);
    if (strncmp(words, path, size) == 0 && strncmp(words + size, ": ", 2) == 0)
        words += size + 2;
    if (self->source.text != NULL)
        snprintf(error, error_size, "this node can't run %s: %s", self->source.language, words);
    else
        snprintf(error, error_size, "%s", words);
}

enum sluice_status lambda__library_read(struct lambda__library *self, const char *path, char *error, size_t error_size)
{
    memset(self, 0, sizeof(*self));
    self->host = lambda__host_interface;
    self->host.self = self;
    self->host.watch = host_watch;
    self->host.watch_batch = host_watch_batch;
    self->host.deltas = host_deltas;
    self->host.error = host_error;
    self->host.print = host_print;
    lambda__timed_offer(&self->host);
    enum sluice_status status = lambda__source_open(path, &self->source, error, error_size);
    self->host.source = self->source.text;
    self->host.source_size = self->source.size;
    self->host.directory = self->source.bundle.directory;
    self->host.entry = self->source.bundle.entry;
    self->host.packages = self->source.bundle.packages;
    return status;
}

const char *lambda__library_file(const struct lambda__library *self, const char *path)
{
    return self->source.text == NULL ? path : self->source.adapter;
}

enum sluice_status lambda__library_load(struct lambda__library *self, const char *path, char *error, size_t error_size)
{
    char words[BUNDLE_ERROR_BYTES];
    const struct bundle_layout *bundle = &self->source.bundle;
    self->handle = bundle->libraries ? bundle_dlopen(bundle, words) : dlopen(path, RTLD_NOW | RTLD_LOCAL);
    if (self->handle == NULL) {
        if (bundle->libraries)
            snprintf(error, error_size, "%s", words);
        else
            loader_words(self, path, error, error_size);
        lambda__source_close(&self->source);
        return SLUICE_UNPROCESSABLE;
    }
    void *initialize = dlsym(self->handle, "sluice_lambda_initialize");
    void *shutdown = dlsym(self->handle, "sluice_lambda_shutdown");
    const uint32_t *abi = dlsym(self->handle, "sluice_lambda_abi");
    if (initialize == NULL) {
        snprintf(error, error_size,
                 "it does not export sluice_lambda_initialize; define it as sluice_lambda.h declares it "
                 "(in C++ the header makes it extern \"C\")");
        goto fail;
    }
    if (abi != NULL && (*abi == 0 || *abi > SLUICE_LAMBDA_ABI)) {
        snprintf(error, error_size, "built for version %u of the lambda ABI, this node offers version %u", *abi,
                 SLUICE_LAMBDA_ABI);
        goto fail;
    }
    /* The one way from a data pointer to a function pointer that ISO C lets pass. */
    memcpy(&self->initialize, &initialize, sizeof(initialize));
    memcpy(&self->shutdown, &shutdown, sizeof(shutdown));
    self->single_threaded = lambda__single_threaded(self->handle);
    return SLUICE_OK;

fail:
    dlclose(self->handle);
    self->handle = NULL;
    lambda__source_close(&self->source);
    return SLUICE_UNPROCESSABLE;
}

enum sluice_status lambda__library_open(struct lambda__library *self, const char *path, char *error, size_t error_size)
{
    enum sluice_status status = lambda__library_read(self, path, error, error_size);
    const char *why = bundle_inprocess_error(self->source.bundle.python, self->source.bundle.libraries);
    if (why != NULL) {
        snprintf(error, error_size, "%s", why);
        lambda__source_close(&self->source);
        return SLUICE_UNPROCESSABLE;
    }
    return status != SLUICE_OK ? status
                               : lambda__library_load(self, lambda__library_file(self, path), error, error_size);
}

static int warm_declared(struct sluice_context *context, const struct sluice_event *event, void *resource)
{
    struct sluice_loaded loaded;
    return lambda__running.library->host.resource(context, resource, event->object.key, &loaded);
}

/* Those of SLUICE_RESOURCE. */
static void add_declared(struct lambda__library *self)
{
    struct sluice_declared *const *first = dlsym(self->handle, "sluice_lambda_resources");
    for (const struct sluice_declared *each = first != NULL ? *first : NULL; each != NULL; each = each->next) {
        const struct lambda__watch watch = {.callback = warm_declared, .closure = (void *)(uintptr_t)each->resource};
        if (each->resource->key != NULL)
            (void)warm_up_add(self, each->resource->key, watch);
    }
}

enum sluice_status lambda__library_initialize(struct lambda__library *self, const char *config, char *error,
                                              size_t error_size)
{
    self->initializing = true;
    lambda__running = (struct lambda__running){.library = self, .step = "initialize"};
    int result = self->initialize(&self->host, lambda__shadow_enter(self, config), &self->state);
    lambda__running.library = NULL;
    self->initializing = false;
    if (result != 0) {
        if (self->words[0] != '\0')
            snprintf(error, error_size, "initialize refused: %s", self->words);
        else
            snprintf(error, error_size, "initialize returned %d without an error message (set one with host->error)",
                     result);
        return SLUICE_UNPROCESSABLE;
    }
    self->initialized = true;
    add_declared(self);
    lambda__shadow_warm_ups(self);
    if (self->watch_count == 0) {
        const char *words = self->words[0] == '\0' ? "nothing would ever run" : self->words;
        snprintf(error, error_size, "initialize registered no watch, and no delta codec: %s", words);
        return SLUICE_UNPROCESSABLE;
    }
    return SLUICE_OK;
}

bool lambda__watches_equal(const struct lambda__library *self, const struct lambda__watch *wanted, size_t wanted_count,
                           char *error, size_t error_size)
{
    bool equal = self->watch_count == wanted_count;
    for (size_t i = 0; i < wanted_count && equal; i++)
        equal = self->watches[i].kind == wanted[i].kind && strcmp(self->watches[i].text, wanted[i].text) == 0;
    if (!equal)
        snprintf(error, error_size,
                 "initialize registered other watches here (%zu, the first is \"%.100s\") than when it was uploaded "
                 "(%zu, \"%.100s\"): they must depend only on its config",
                 self->watch_count, self->watches[0].text, wanted_count, wanted_count == 0 ? "" : wanted[0].text);
    return equal;
}

static bool matches(const struct lambda__watch *watch, const struct sluice_event *event)
{
    return watch->pattern != NULL && pattern_match(watch->pattern, event->object.key, strlen(event->object.key));
}

/* Apart, so that other handlers do not pay for its stack frame. */
__attribute__((noinline)) static int call_with_batch(const struct lambda__watch *watch, struct sluice_context *context,
                                                     const struct sluice_event *event)
{
    const struct sluice_event *const *events = context->event_count > 0 ? context->events : &event;
    const size_t count = context->event_count > 0 ? context->event_count : 1;
    const struct sluice_event *own[LAMBDA_BATCH_MAX];
    size_t own_count = 0;
    for (size_t i = 0; i < count; i++)
        if (matches(watch, events[i]))
            own[own_count++] = events[i];
    const int result = own_count == 0 ? 0 : watch->batch_callback(context, own, own_count, watch->closure);
    lambda__member_enter(context, BATCH_WHOLE);
    return result;
}

static inline int call_with_event(const struct lambda__watch *watch, const struct lambda__watch *end,
                                  struct sluice_context *context, const struct sluice_event *event)
{
    int result = 0;
    lambda__running.event = event;
    for (; watch < end && result == 0; watch++)
        if (watch->callback != NULL && matches(watch, event)) {
            result = watch->callback(context, event, watch->closure);
            lambda__member_enter(context, context->callback_member);
        }
    return result;
}

int lambda__library_call(const struct lambda__library *self, struct sluice_context *context,
                         const struct sluice_event *event)
{
    const struct lambda__watch *end = self->watches + (event->timer == NULL ? self->watch_count : 0);
    lambda__running.event = event;
    lambda__running.library = self;
    int result = 0;
    for (uint32_t i = 0; (i == 0 || i < context->event_count) && result == 0; i++) {
        lambda__member_enter(context, i + 1);
        result = call_with_event(self->watches, end, context, context->event_count == 0 ? event : context->events[i]);
    }
    lambda__member_enter(context, BATCH_WHOLE);
    for (const struct lambda__watch *watch = self->watches; watch < end && result == 0; watch++)
        if (watch->batch_callback != NULL)
            result = call_with_batch(watch, context, event);
    if (result == 0 && (event->timer != NULL || event->inputs != NULL))
        result = lambda__timed_call(self, context, event);
    lambda__running.library = NULL;
    if (context->outbox.copies != NULL)
        lambda__copies_release(context);
    return result == 0 && context->refused ? SLUICE_LAMBDA_FORBIDDEN : result;
}

int lambda__library_warm(const struct lambda__library *self, struct sluice_context *context,
                         const struct sluice_event *event)
{
    int result = 0;
    lambda__running.event = event;
    lambda__running.library = self;
    for (size_t i = 0; i < self->warm_up_count && result == 0; i++)
        if (strcmp(self->warm_ups[i].text, event->object.key) == 0)
            result = self->warm_ups[i].callback(context, event, self->warm_ups[i].closure);
    lambda__running.library = NULL;
    if (context->outbox.copies != NULL)
        lambda__copies_release(context);
    return result;
}

size_t lambda__library_declared(const struct lambda__library *self, char out[LAMBDA__DECLARED_BYTES])
{
    char *at = out;
    for (size_t i = 0; i < self->warm_up_count; i++)
        at = stpcpy(at, self->warm_ups[i].text) + 1;
    return (size_t)(at - out);
}

void lambda__library_close(struct lambda__library *self)
{
    if (self->initialized && self->shutdown != NULL) {
        lambda__running = (struct lambda__running){.library = self, .step = "shutdown"};
        self->shutdown(self->state);
        lambda__running.library = NULL;
    }
    self->initialized = false;
    for (size_t i = 0; i < self->watch_count; i++) {
        free(self->watches[i].text);
        pattern_destroy(self->watches[i].pattern);
    }
    self->watch_count = 0;
    while (self->warm_up_count > 0)
        free(self->warm_ups[--self->warm_up_count].text);
    if (self->handle != NULL)
        dlclose(self->handle);
    self->handle = NULL;
    lambda__source_close(&self->source);
}
