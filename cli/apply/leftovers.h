/* Leftovers: entries that the site file once applied, and no longer has. */
#ifndef CLI_APPLY_LEFTOVERS_H
#define CLI_APPLY_LEFTOVERS_H

#include "cli/apply/site.h"

/* Sets site->leftovers, in the order in which they can be removed. */
int leftovers_find(struct site *site);
/* Shows what --prune will remove as changes, and warns of the others. Returns the number of removals. */
size_t leftovers_show(struct site *site);
/* Adds each removal to `count`. */
int leftovers_remove(struct site *site, size_t *count);

#endif
