#include "node/disk/scrub_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "core/base/crc.h"
#include "core/base/log/repeat.h"
#include "core/base/panic.h"

#define SAVE_EVERY_NS (10 * NS_PER_S)
#define FORMAT        1

static char *text_of(const json_t *state)
{
    return json_dumps(state, JSON_COMPACT | JSON_SORT_KEYS);
}

/* Borrowed from the document; NULL if that is not valid. */
static json_t *state_of(json_t *document)
{
    json_t *state = NULL;
    json_int_t format = 0, crc = 0;
    if (json_unpack(document, "{s:I, s:I, s:o}", "format", &format, "crc", &crc, "state", &state) != 0)
        return NULL;
    char *text = text_of(state);
    const bool valid = format == FORMAT && text != NULL && crc == crc32c(text, strlen(text));
    free(text);
    return valid ? state : NULL;
}

enum sluice_status scrub_file_open(struct scrub_file *self, const char *data_path, struct host *host,
                                   const struct scrub_options *options)
{
    (void)snprintf(self->path, sizeof(self->path), "%s/scrub.json", data_path);
    json_t *document = json_load_file(self->path, 0, NULL);
    const json_t *state = state_of(document);
    if (state == NULL && access(self->path, F_OK) == 0)
        LOG_WARN("scrub", "%s is unreadable or corrupt; the scrub starts over", self->path);
    const enum sluice_status status = scrub_enable(host, options, state);
    json_decref(document);
    if (status == SLUICE_OK)
        self->finished = scrub_last(host)->number;
    else
        self->path[0] = '\0';
    return status;
}

static void *write_file(void *arg)
{
    const struct scrub_file *self = arg;
    ASSERT(self->text != NULL);
    char fresh[PATH_MAX + sizeof(".new")];
    (void)snprintf(fresh, sizeof(fresh), "%s.new", self->path);
    const int fd = open(fresh, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0 ||
        dprintf(fd, "{\"format\":%d,\"crc\":%u,\"state\":%s}\n", FORMAT, crc32c(self->text, strlen(self->text)),
                self->text) < 0 ||
        fdatasync(fd) != 0 || rename(fresh, self->path) != 0)
        LOG_WARN_ONCE("scrub", "cannot write %s: %s; a restart will repeat work", self->path, strerror(errno));
    if (fd >= 0)
        (void)close(fd);
    return NULL;
}

static bool pass_changed(const struct scrub_file *self, const struct host *host)
{
    return self->started_ns != scrub_running(host)->started_ns || self->finished != scrub_last(host)->number;
}

static bool take_text(struct scrub_file *self, const struct host *host)
{
    json_t *state = scrub_save(host);
    free(self->text);
    self->text = text_of(state);
    self->started_ns = scrub_running(host)->started_ns;
    self->finished = scrub_last(host)->number;
    json_decref(state);
    return self->text != NULL;
}

void scrub_file_tick(struct scrub_file *self, const struct host *host, uint64_t now_ns)
{
    if (!pass_changed(self, host) && (self->started_ns == 0 || now_ns < self->saved_ns + SAVE_EVERY_NS))
        return;
    if (self->text != NULL && pthread_tryjoin_np(self->thread, NULL) != 0)
        return;
    self->saved_ns = now_ns;
    if (take_text(self, host) && pthread_create(&self->thread, NULL, write_file, self) != 0) {
        free(self->text);
        self->text = NULL;
    }
}

void scrub_file_close(struct scrub_file *self, const struct host *host)
{
    if (self->text != NULL)
        pthread_join(self->thread, NULL);
    if (self->path[0] != '\0' && (self->started_ns != 0 || pass_changed(self, host)) && take_text(self, host))
        (void)write_file(self);
    free(self->text);
}
