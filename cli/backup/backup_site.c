#include "cli/backup/backup_site.h"

json_t *backup_site_list(const json_t *begin, const char *name)
{
    return json_object_get(json_object_get(json_object_get(begin, "content"), INVENTORY_MEMBER), name);
}

json_t *backup_site_find(const json_t *list, const char *member, const json_t *like)
{
    for (size_t i = 0; i < json_array_size(list); i++)
        if (json_equal(json_object_get(json_array_get(list, i), member), json_object_get(like, member)))
            return json_array_get(list, i);
    return NULL;
}
