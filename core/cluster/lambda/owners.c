/* Changes on behalf of the admin of a prefix, whose grants are the change's member "by". The client has checked them
 * against its copy of the map, but a lambda may have changed hands since. */
#include <string.h>

#include "core/cluster/changes__.h"
#include "protocol/lambda/options/permissions.h"

void change__check_owner(struct edit *edit)
{
    const json_t *grants = json_object_get(edit->document, "by");
    const char *change = text_of(edit, "change"), *name = text_of(edit, "name");
    const struct map *map = edit->next;
    /* Older releases ignore the member, so this one does too while they may be in the cluster. */
    if (grants == NULL || map == NULL || map->level < PERMISSIONS_LEVEL || change == NULL || name == NULL)
        return;
    if (strncmp(change, "graph_", 6) == 0) {
        if (map_graph_find(map, name) != NULL && !grants_own_graph(grants, map, name))
            change__refuse(edit, SLUICE_FORBIDDEN,
                           "a graph belongs to this token only if it runs lambdas, and the token owns all of them");
        return;
    }
    const struct map_lambda *lambda = strncmp(change, "lambda_", 7) == 0 ? map_lambda_find(map, name) : NULL;
    if (lambda != NULL && !grants_own_lambda(grants, lambda))
        change__refuse(edit, SLUICE_FORBIDDEN, "this token does not own the lambda %s", name);
}
