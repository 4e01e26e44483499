/* The fake's clients share one store, so a group has nothing to pass on. */
#include <stdlib.h>

#include "api/sluice_group.h"

struct sluice_group *sluice_group_create(void)
{
    return malloc(1);
}

void sluice_group_destroy(struct sluice_group *group)
{
    free(group);
}

void sluice_group_join(struct sluice_group *group, struct sluice_client *client)
{
    (void)group;
    (void)client;
}

void sluice_group_catch_up(struct sluice_client *client)
{
    (void)client;
}
