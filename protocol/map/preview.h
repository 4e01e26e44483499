/* A change of the map that changes nothing. It applies its member "changes" in order to a copy of the map. The reply is
 * the resulting map, or {"refused": INDEX, "detail": MESSAGE}. */
#ifndef PROTOCOL_PREVIEW_H
#define PROTOCOL_PREVIEW_H

#define PREVIEW_CHANGE      "preview"
#define PREVIEW_LEVEL       6U
#define PREVIEW_ENTRIES_MAX 2000U /* in a request */

#endif
