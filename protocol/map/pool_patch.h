/* The change of the map that alters only some members of a pool's policy. */
#ifndef PROTOCOL_POOL_PATCH_H
#define PROTOCOL_POOL_PATCH_H

#define POOL_PATCH_CHANGE "pool_patch"
#define POOL_PATCH_LEVEL  5u
/* As the body of WIRE_STATUS, this adds "stored_bytes" to each shard, once the node has measured it. */
#define STATUS_WITH_SIZES "sizes"

#endif
