/* What every part of a node may look up, and how any of them stops it. */
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "core/versions/usage/space.h"
#include "node/node__.h"

const struct map *node__map(const struct node *self)
{
    return self->participant == NULL ? NULL : participant_map(self->participant);
}

const char *node_address(const struct node *self, unsigned index)
{
    return index < self->options.listen_count ? fabric_listen_address(self->fabric, index) : NULL;
}

char *data__path(const struct node *self, const char *name)
{
    char *path = NULL;
    return asprintf(&path, "%s/%s", self->options.data_path, name) < 0 ? NULL : path;
}

bool members__alone(const struct node *self)
{
    for (size_t i = 0; i < self->member_count; i++)
        if (self->members[i].id != self->options.id && !self->members[i].compute)
            return false;
    return true;
}

bool node__cancelled(unsigned pause_ms)
{
    sigset_t pending;
    usleep(pause_ms * 1000);
    return sigpending(&pending) == 0 && (sigismember(&pending, SIGINT) == 1 || sigismember(&pending, SIGTERM) == 1);
}

bool mend__unusable(struct node *self, enum sluice_status status)
{
    if (status != SLUICE_CORRUPT || self->store == NULL || !store_damaged(self->store))
        return false;
    /* Where no peer can rebuild it, a store without compactions still serves all that is readable. */
    const bool usable = store_rest_after_restart(self->store);
    if (!members__alone(self))
        store_condemn(self->store, usable ? STORE_CONDEMNED : STORE_UNUSABLE);
    else if (!usable)
        return false;
    atomic_store(&self->anew, true);
    return true;
}

void node__fail(void *arg, enum sluice_status status, const char *what)
{
    struct node *self = arg;
    if (self->failed)
        return;
    self->failed = true;
    snprintf(self->error, sizeof(self->error), "%s: %s; the node stops to protect consistency", what,
             sluice_status_text(status));
    LOG_ERROR("node", "%s", self->error);
    (void)mend__unusable(self, status);
    if (status == SLUICE_STORAGE_FULL) /* RocksDB must be reopened after a write that found no space */
        atomic_store(&self->anew, true);
    atomic_store(&self->stopping, true);
}
