/* Addresses of core nodes, as people write them: "shm:NAME", "tcp:HOST:PORT", "verbs:HOST:PORT". What stands behind the
 * scheme is the fabric's to judge. */
#ifndef BASE_ADDRESS_H
#define BASE_ADDRESS_H

#include <stdbool.h>

/* For messages that say what was expected. */
#define ADDRESS_FORMS "shm:NAME, tcp:HOST:PORT or verbs:HOST:PORT"

/* Begins with one of the schemes. */
bool address_known(const char *text);
bool address_is_shm(const char *text);
bool address_is_verbs(const char *text);
/* Does it stand for every interface of a host? */
bool address_is_wildcard(const char *text);
/* Is it a tcp: address that names a host other than loopback? No name is looked up, so only "localhost" is loopback. */
bool address_is_exposed_tcp(const char *text);

#endif
