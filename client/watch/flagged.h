#ifndef CLIENT_WATCH_FLAGGED_H
#define CLIENT_WATCH_FLAGGED_H

#include "api/sluice.h"

/* sluice_watch_start with further WIRE_FLAG_ bits in its requests. */
[[nodiscard]] enum sluice_status sluice__watch_with(struct sluice_client *client,
                                                    const struct sluice_watch_options *options, uint32_t flags,
                                                    sluice_watch_handler handler, void *arg, struct sluice_watch **out,
                                                    char *error);

#endif
