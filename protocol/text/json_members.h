/* Reads the members of a JSON object as text, so that numbers keep their digits. Pure functions. */
#ifndef PROTOCOL_JSON_MEMBERS_H
#define PROTOCOL_JSON_MEMBERS_H

#include "protocol/text/json_scan.h"

/* Start with {.rest = text}. */
struct json_members {
    struct json_text rest;
    struct json_text name, value; /* as written, with their quotes, and not validated */
    bool complete;                /* the text was one object, and all its members have been read */
};
/* False at the end, or where the object is malformed. */
bool json_members_next(struct json_members *self);

/* Is it one valid JSON value, with at most JSON_SCAN_VALUES_MAX values inside? */
bool json_text_is_valid(struct json_text text);
/* Decodes a string token into `storage`, which has room for the token, and adds a zero byte. `data` is NULL if the
 * token is not a valid string. */
struct json_text json_text_decode(struct json_text token, char *storage);

#endif
