/* Leftovers: entries that the site file once applied, and no longer has. */
#ifndef CLI_APPLY_LEFTOVERS_H
#define CLI_APPLY_LEFTOVERS_H

#include "cli/apply/site.h"

/* Sets site->leftovers, in the order in which they can be removed. */
int leftovers_find(struct site *site);
/* Shows what will be removed or disabled as changes, and warns of the others. Returns the number of changes. */
size_t leftovers_show(struct site *site);
/* Removes them with --prune, and otherwise disables the lambdas and graphs. Adds each change to `count`. */
int leftovers_remove(struct site *site, size_t *count);

#endif
