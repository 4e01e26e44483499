/* Whether a store can take an image. Both functions refuse the change where they return false. */
#ifndef CLUSTER_RESTORE_INTERNAL_H
#define CLUSTER_RESTORE_INTERNAL_H

#include "core/cluster/changes__.h"

/* Does the store have the nodes that the selectors of the image's pools ask for? */
bool restore__has_nodes(struct edit *edit, const struct map *image);
/* Does the image have everything that a user has set up in the store? */
bool restore__drops_nothing(struct edit *edit, const struct map *image);

#endif
