/* The map judges a change by its author's grants, whatever the client's copy of the map said. */
#include <criterion/criterion.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes.h"
#include "core/cluster/cluster.h"
#include "protocol/lambda/options/permissions.h"

#define BY_A ",'by':{'admin':['a/'],'write':['a/'],'read':[]}"
#define BY_B ",'by':{'admin':['b/'],'write':['b/'],'read':[]}"
#define OF_A ",'permissions':{'owner':'a/','write':['a/']}"
#define OF_B ",'permissions':{'owner':'b/','write':['b/']}"
#define CODE                                                                                                           \
    "'isolation':'process','watches':[{'kind':2,'pattern':'a/'}],"                                                     \
    "'sha256':'0000000000000000000000000000000000000000000000000000000000000000'"

static struct map *map;
static struct change last;

/* Apostrophes stand for quotation marks. */
__attribute__((format(printf, 1, 2))) static enum sluice_status apply(const char *format, ...)
{
    char json[8192];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(json, sizeof(json), format, arguments);
    va_end(arguments);
    for (char *at = json; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    last = (struct change){.map = map, .time = 77};
    cr_assert_eq(change_apply(&last, json, strlen(json)), SLUICE_OK);
    free(last.reply);
    if (last.text != NULL) {
        map_destroy(map);
        map = last.result;
        free(last.text);
    }
    return last.outcome;
}

static void found(unsigned level)
{
    char *change = cluster_bootstrap((const uint8_t[16]){1}, (const uint16_t[]){1}, 1, CLUSTER_ROOT_SHARDS, 1, 0);
    cr_assert_eq(apply("%s", change), SLUICE_OK);
    free(change);
    cr_assert_eq(
        apply("{'change':'node_register','node':1,'incarnation':'1','addresses':['shm:n'],'levels':[1,%u]}", level),
        SLUICE_OK);
    cr_assert_eq(map->level, level);
}

static void close_map(void)
{
    map_destroy(map);
}

static enum sluice_status put(const char *change, unsigned version, const char *more)
{
    return apply("{'change':'%s','name':'x','version':%u,'share':5," CODE "%s}", change, version, more);
}

Test(owners, a_change_of_a_foreign_lambda_is_refused, .fini = close_map)
{
    found(PERMISSIONS_LEVEL);
    cr_assert_eq(put("lambda_put", 1, OF_A BY_A), SLUICE_OK, "%s", last.words);
    cr_assert_eq(put("lambda_put", 2, OF_B BY_B), SLUICE_FORBIDDEN);
    cr_assert_eq(put("lambda_canary_put", 2, OF_B BY_B), SLUICE_FORBIDDEN);
    cr_assert_eq(apply("{'change':'lambda_enable','name':'x','enabled':false" BY_B "}"), SLUICE_FORBIDDEN);
    cr_assert_eq(apply("{'change':'lambda_delete','name':'x'" BY_B "}"), SLUICE_FORBIDDEN);
    cr_assert(map->lambdas[0].version == 1 && map->lambdas[0].enabled && map->lambdas[0].canary == NULL);
    cr_assert_eq(apply("{'change':'lambda_delete','name':'x'" BY_A "}"), SLUICE_OK);
}

Test(owners, a_change_cannot_leave_a_lambda_with_more_than_its_author_has, .fini = close_map)
{
    found(PERMISSIONS_LEVEL);
    cr_assert_eq(put("lambda_put", 1, BY_A), SLUICE_FORBIDDEN);
    cr_assert_eq(put("lambda_put", 1, ",'permissions':{'owner':'a/','read':['b/']}" BY_A), SLUICE_FORBIDDEN);
    cr_assert_eq(put("lambda_put", 1, OF_A BY_A ",'network':true"), SLUICE_INVALID);
    cr_assert_eq(put("lambda_put", 1, OF_A BY_A ",'isolation':'inprocess'"), SLUICE_INVALID);
    cr_assert_eq(map->lambda_count, 0u);
    cr_assert_eq(put("lambda_put", 1, OF_A BY_A), SLUICE_OK);
    cr_assert_eq(put("lambda_canary_put", 2, BY_A), SLUICE_FORBIDDEN);
}

Test(owners, a_client_that_does_not_know_permissions_does_not_drop_them, .fini = close_map)
{
    found(PERMISSIONS_LEVEL);
    cr_assert_eq(put("lambda_put", 1, OF_A), SLUICE_OK);
    cr_assert_eq(put("lambda_put", 2, ",'after':1"), SLUICE_OK);
    cr_assert_str_eq(permissions_owner(map->lambdas[0].permissions), "a/");
    cr_assert_eq(
        apply("{'change':'graph_put','name':'g','stages':[{'name':'g.v','image':'x','version':1," CODE "}],"
              "'document':'{\\'vertices\\':[{\\'name\\':\\'v\\',\\'prefix\\':\\'a/\\',\\'lambda\\':\\'x\\'}]}'}"),
        SLUICE_OK, "%s", last.words);
    cr_assert_str_eq(permissions_owner(map_lambda_find(map, "g.v")->permissions), "a/");
    cr_assert_eq(apply("{'change':'graph_delete','name':'g'" BY_B "}"), SLUICE_FORBIDDEN);
    cr_assert_eq(put("lambda_put", 3, ",'after':2,'permissions':null"), SLUICE_OK);
    cr_assert_null(map_lambda_find(map, "x")->permissions);
}

Test(owners, below_their_level_a_change_makes_the_same_map_as_in_older_releases, .fini = close_map)
{
    found(PERMISSIONS_LEVEL - 1);
    cr_assert_eq(put("lambda_put", 1, OF_A BY_B), SLUICE_OK);
    cr_assert_null(map->lambdas[0].permissions);
}
