/* Which replicas this node has, and how far lambdas that run on every replica got there. Their cursors are in this
 * process's memory alone: one that begins here for the first time begins with what is applied from then on. */
#include <stdlib.h>
#include <string.h>

#include "node/lambda/lambda_env.h"

static struct node__replica *find(const struct node__lambdas *self, uint32_t group)
{
    for (size_t i = 0; i < self->replica_count; i++)
        if (self->replicas[i].group == group)
            return &self->replicas[i];
    return NULL;
}

static void note(void *arg, const struct host_group_status *status)
{
    struct node__lambdas *self = arg;
    if (status->group == MAP_GROUP || find(self, status->group) != NULL)
        return;
    struct node__replica *grown = reallocarray(self->replicas, self->replica_count + 1, sizeof(*grown));
    if (grown == NULL) {
        node__fail(self->node, SLUICE_MEMORY, "no memory to track a replica");
        return;
    }
    self->replicas = grown;
    grown[self->replica_count++] =
        (struct node__replica){.group = status->group, .epoch = status->epoch, .from = status->applied + 1};
}

void replicas__follow(struct node__lambdas *self)
{
    const struct map *map = node__map(self->node);
    host_each_group(self->node->host, note, self);
    for (size_t i = 0; i < self->reached_count; i++)
        if (map_lambda_find(map, self->reached[i].lambda) == NULL)
            self->reached[i--] = self->reached[--self->reached_count];
}

void replicas__forget(struct node__lambdas *self, uint32_t group)
{
    struct node__replica *replica = find(self, group);
    if (replica != NULL)
        *replica = self->replicas[--self->replica_count];
    for (size_t i = 0; i < self->reached_count; i++)
        if (self->reached[i].group == group)
            self->reached[i--] = self->reached[--self->reached_count];
}

static struct node__reached *reached_find(const struct node__lambdas *self, const char *lambda, uint32_t group,
                                          uint64_t epoch)
{
    for (size_t i = 0; i < self->reached_count; i++)
        if (self->reached[i].group == group && self->reached[i].epoch == epoch &&
            strcmp(self->reached[i].lambda, lambda) == 0)
            return &self->reached[i];
    return NULL;
}

void replicas__reached(struct node__lambdas *self, const struct node__feed *feed)
{
    const char *name = lambda_first_name(feed->lambda);
    struct node__reached *reached = reached_find(self, name, feed->group, feed->epoch);
    if (reached == NULL) {
        struct node__reached *grown = reallocarray(self->reached, self->reached_count + 1, sizeof(*grown));
        if (grown == NULL)
            return; /* the next one begins where this one did */
        self->reached = grown;
        reached = &grown[self->reached_count++];
        *reached = (struct node__reached){.group = feed->group, .epoch = feed->epoch};
        memcpy(reached->lambda, name, strlen(name));
    }
    reached->revision = lambda_feed_settled(feed->sink);
}

uint64_t replicas__from(const struct node__lambdas *self, const char *lambda, const struct node__replica *replica)
{
    const struct node__reached *reached = reached_find(self, lambda, replica->group, replica->epoch);
    return reached != NULL && reached->revision >= replica->from ? reached->revision + 1 : replica->from;
}

void replicas__free(struct node__lambdas *self)
{
    free(self->replicas);
    free(self->reached);
}
