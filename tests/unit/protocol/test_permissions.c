#include <criterion/criterion.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/lambda/options/permissions.h"
#include "protocol/wire.h"

static char error[PERMISSIONS_ERROR_BYTES];

/* NULL if it is refused. */
static json_t *parse(const char *text)
{
    json_t *given = json_loads(text, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL), *out = NULL;
    cr_assert_not_null(given, "%s", text);
    enum sluice_status status = permissions_read(given, &out, error);
    cr_assert_eq(status, out != NULL ? SLUICE_OK : SLUICE_INVALID);
    json_decref(given);
    return out;
}

static bool allows(const json_t *self, enum permission access, const char *start)
{
    return permissions_allow(self, access, start, strlen(start));
}

Test(permissions, prefixes_are_read_as_people_write_them)
{
    json_t *self = parse("{\"owner\":\"/a\",\"read\":[\"b\",\"/c/d/\",\"/\",\"\"],\"write\":\"a/\"}");
    char *text = json_dumps(self, JSON_COMPACT);
    cr_assert_str_eq(text, "{\"read\":[\"b/\",\"c/d/\",\"\",\"\"],\"write\":[\"a/\"],\"owner\":\"a/\"}");
    json_t *again = parse(text);
    cr_assert(permissions_equal(self, again) && !permissions_equal(self, NULL) && permissions_equal(NULL, NULL));
    free(text);
    json_decref(again);
    json_decref(self);
}

Test(permissions, a_mistake_is_refused_and_never_widens)
{
    static const char *const wrong[] = {"{}",
                                        "[]",
                                        "\"a/\"",
                                        "true",
                                        "{\"reads\":[]}",
                                        "{\"read\":[],\"x\":1}",
                                        "{\"read\":null}",
                                        "{\"read\":[1]}",
                                        "{\"read\":[[]]}",
                                        "{\"read\":\"//\"}",
                                        "{\"read\":\"a//\"}",
                                        "{\"read\":\"a/**\"}",
                                        "{\"read\":\"a\\u0000b\"}",
                                        "{\"write\":\"_sluice\"}",
                                        "{\"write\":\"/_sluice/state/\"}",
                                        "{\"owner\":\"\"}",
                                        "{\"owner\":\"/\"}",
                                        "{\"owner\":[\"a\"]}"};
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        cr_assert_null(parse(wrong[i]), "%s", wrong[i]);
        cr_assert(strncmp(error, "permissions", 11) == 0, "%s", error);
    }
}

Test(permissions, the_limits_are_exact)
{
    char prefix[WIRE_KEY_BYTES_MAX + 2] = "";
    for (size_t beyond = 0; beyond < 2; beyond++) {
        memset(prefix, 'a', WIRE_KEY_BYTES_MAX - 2 + beyond);
        json_t *many = json_pack("{s:[]}", "read"), *lengthy = json_pack("{s:s}", "read", prefix), *out = NULL;
        for (size_t i = 0; i < PERMISSIONS_PREFIXES_MAX + beyond; i++)
            json_array_append_new(json_object_get(many, "read"), json_string("a"));
        cr_assert_eq(permissions_read(many, &out, error), beyond ? SLUICE_INVALID : SLUICE_OK);
        json_decref(out);
        cr_assert_eq(permissions_read(lengthy, &out, error), beyond ? SLUICE_INVALID : SLUICE_OK);
        json_decref(out);
        json_decref(many);
        json_decref(lengthy);
    }
}

Test(permissions, writing_includes_reading_and_internal_keys_are_never_included)
{
    json_t *self = parse("{\"read\":\"in\",\"write\":\"out\"}"), *all = parse("{\"write\":\"/\"}");
    cr_assert(allows(self, PERMISSION_READ, "in/x") && !allows(self, PERMISSION_WRITE, "in/x"));
    cr_assert(allows(self, PERMISSION_READ, "out/x") && allows(self, PERMISSION_WRITE, "out/x"));
    cr_assert(allows(self, PERMISSION_READ, "in/") && !allows(self, PERMISSION_READ, "in"));
    cr_assert(!allows(self, PERMISSION_READ, "inner/x") && !allows(self, PERMISSION_READ, ""));
    cr_assert(allows(all, PERMISSION_WRITE, "x") && !allows(all, PERMISSION_READ, "_sluice/lambdas/x"));
    json_decref(self);
    json_decref(all);
}

Test(permissions, a_pool_is_visible_if_it_can_hold_a_readable_key)
{
    json_t *self = parse("{\"read\":\"a/b\"}");
    cr_assert(permissions_allow_pool(self, "a/b", false) && permissions_allow_pool(self, "a/b/c", false));
    cr_assert(!permissions_allow_pool(self, "a", false) && !permissions_allow_pool(self, "", false));
    cr_assert(permissions_allow_pool(self, "a", true) && permissions_allow_pool(self, "", true));
    cr_assert(!permissions_allow_pool(self, "a/bc", true) && !permissions_allow_pool(self, "a/c", true));
    json_decref(self);
}

/* Whatever a lambda that is covered may do, its uploader may do. */
Test(permissions, covered_permissions_never_exceed_the_grants)
{
    static const char *const prefixes[] = {"", "a/", "a/b/", "a/b/c/", "ab/", "b/"};
    static const char *const keys[] = {"a", "a/b", "a/bc", "a/b/c", "a/b/c/d", "ab", "ab/c", "b/a", "c"};
    const size_t count = sizeof(prefixes) / sizeof(prefixes[0]);
    unsigned covered = 0;
    for (size_t n = 0; n < count * count * count * count; n++) {
        json_t *grants = json_pack("{s:[s], s:[s], s:[s]}", "admin", "o/", "read", prefixes[n % count], "write",
                                   prefixes[n / count % count]);
        json_t *self = json_pack("{s:s, s:[s], s:[s]}", "owner", "o/", "read", prefixes[n / count / count % count],
                                 "write", prefixes[n / count / count / count]);
        bool covers = grants_cover(grants, self, NULL);
        covered += covers;
        for (size_t k = 0; covers && k < sizeof(keys) / sizeof(keys[0]); k++) {
            cr_assert(!allows(self, PERMISSION_READ, keys[k]) || allows(grants, PERMISSION_READ, keys[k]));
            cr_assert(!allows(self, PERMISSION_WRITE, keys[k]) || allows(grants, PERMISSION_WRITE, keys[k]));
        }
        cr_assert(!grants_cover(grants, NULL, NULL) && grants_cover(NULL, self, NULL));
        json_decref(grants);
        json_decref(self);
    }
    cr_assert_gt(covered, 100u);
}
