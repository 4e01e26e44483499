/* Asking the user before a change that cannot be undone. */
#ifndef CLI_COMMON_CONFIRM_H
#define CLI_COMMON_CONFIRM_H

#include <stdbool.h>

/* Are standard input and standard error both terminals? */
bool cli_can_confirm(void);
/* Asks on standard error. Only "y" and "yes" confirm. */
bool cli_confirm(const char *question);

#endif
