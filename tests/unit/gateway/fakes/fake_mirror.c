/* The in-memory store has no mirrors; tests/cluster/integrations/mirror covers them. */
#include <stdlib.h>

#include "gateway/mirror/mirror.h"

struct mirrors *mirrors_create(const struct sluice_options *options, uint64_t value_bytes_max)
{
    (void)options;
    (void)value_bytes_max;
    return malloc(1);
}

void mirrors_stop(struct mirrors *self)
{
    (void)self;
}

void mirrors_destroy(struct mirrors *self)
{
    free(self);
}

void mirrors_notice(struct mirrors *self, const struct sluice_client *client)
{
    (void)self;
    (void)client;
}

bool mirrors_submit(struct mirrors *self, struct mirror_task *task)
{
    (void)self;
    task->answer = (struct sluice_answer){.status = SLUICE_NOT_FOUND, .detail = "there is no mirror"};
    if (task->operation == MIRROR_GET && json_object_get(task->arguments, "name") == NULL)
        task->answer = (struct sluice_answer){.status = SLUICE_OK, .detail = "", .json = "{\"mirrors\":[]}"};
    task->done(task);
    return true;
}

void mirror_task_deinit(struct mirror_task *self)
{
    (void)self;
}

void mirrors_emit_metrics(struct mirrors *self, struct emit *out)
{
    (void)self;
    (void)out;
}
