/* Each pattern is entered under what its keys must have: themselves, a beginning, or one of a few short texts. All of
 * these are places in one hash table, which grows by one bucket at a time (Litwin's linear hashing), so that no single
 * addition pays for all the others. */
#include "core/base/pattern_index.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "core/base/text.h"
#include "protocol/wire.h"

#define BUCKETS_MIN       16u
#define SEGMENTS_MAX      40u
#define BEGINNINGS        16384u
#define WEIGHT_MAX        64u /* further ones are not counted */
#define LITERAL_BYTES_MAX 7u

enum place_kind { PLACE_KEY, PLACE_PREFIX, PLACE_LITERAL, PLACE_ANY };

/* A pattern under one of its texts. */
struct place {
    struct place *next, **at; /* in its bucket, or among those of any key */
    struct pattern_item *item;
    uint64_t hash;
    uint16_t size;      /* of the text */
    uint16_t beginning; /* of a literal */
    uint8_t kind;
};

struct pattern_item {
    struct pattern_item *next; /* its owner's */
    const struct pattern *pattern;
    void *owner;
    uint64_t asked; /* the last key that it was matched against */
    size_t count;
    struct place places[];
};

struct bucket {
    struct place *first;
    uint64_t holds; /* a bit for each hash within, and perhaps for some that have gone */
};

struct pattern_index {
    struct bucket *segments[SEGMENTS_MAX]; /* the first holds BUCKETS_MIN, each further one as many as all before it */
    size_t count;                          /* of buckets */
    size_t level;                          /* the largest power of two that is not above count */
    size_t entered;                        /* places in buckets */
    struct place *any;                     /* of patterns that may match any key */
    uint64_t secret;
    uint64_t asked;                           /* keys, so far */
    uint32_t keys;                            /* places of that kind */
    uint32_t prefixes[PATTERN_BYTES_MAX + 1]; /* by size */
    uint32_t literals[LITERAL_BYTES_MAX + 1]; /* by size */
    uint8_t *beginnings; /* how many literals begin with some three bytes, by their hash; UINT8_MAX: nobody knows */
};

/* --- Hashes --------------------------------------------------------------------------------------------------------
 */

/* Folds a product of 128 bits, as wyhash does. */
static uint64_t mix(uint64_t a, uint64_t b)
{
    __uint128_t product = (__uint128_t)a * b;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

/* Byte by byte: on the way to the hash of a key come those of all its beginnings. */
static uint64_t hash_more(uint64_t hash, char byte)
{
    return mix(hash ^ (unsigned char)byte, UINT64_C(0xa0761d6478bd642f));
}

/* Prefixes have the plain hash, whole keys another one. */
static uint64_t hash_key(uint64_t hash)
{
    return ~hash;
}

/* `word` holds the literal's bytes, the first one lowest, and perhaps others behind them. */
static uint64_t hash_literal(uint64_t secret, uint64_t word, size_t size)
{
    return mix(word << (64 - 8 * size) ^ secret, UINT64_C(0xe7037ed1a0b428db) + 2 * size);
}

static uint64_t load_word(const char text[8])
{
    uint64_t word;
    memcpy(&word, text, sizeof(word));
    return le64toh(word);
}

/* Most texts in a key are the beginning of no literal: one look tells. */
static size_t beginning_of(uint64_t word)
{
    return ((uint32_t)word << 8) * 0x9e3779b1u / (UINT32_MAX / BEGINNINGS + 1);
}

/* --- The table -----------------------------------------------------------------------------------------------------
 */

static unsigned segment_of(size_t bucket)
{
    return bucket < BUCKETS_MIN ? 0 : (unsigned)(__builtin_clzl(BUCKETS_MIN) - __builtin_clzl(bucket)) + 1;
}

static struct bucket *bucket_at(const struct pattern_index *self, size_t at)
{
    unsigned segment = segment_of(at);
    return &self->segments[segment][segment == 0 ? at : at - ((size_t)BUCKETS_MIN << (segment - 1))];
}

static struct bucket *bucket_of(const struct pattern_index *self, uint64_t hash)
{
    size_t at = hash & (2 * self->level - 1);
    return bucket_at(self, at < self->count ? at : at - self->level);
}

static uint64_t bit_of(uint64_t hash)
{
    return UINT64_C(1) << (hash >> 58);
}

static void link_place(struct place **first, struct place *place)
{
    place->next = *first;
    place->at = first;
    if (place->next != NULL)
        place->next->at = &place->next;
    *first = place;
}

static void enter(struct pattern_index *self, struct place *place)
{
    struct bucket *bucket = bucket_of(self, place->hash);
    link_place(&bucket->first, place);
    bucket->holds |= bit_of(place->hash);
}

/* One more bucket takes its share from the one that stood for both. No memory for it: the chains become longer. */
static void grow(struct pattern_index *self)
{
    unsigned segment = segment_of(self->count);
    if (segment == SEGMENTS_MAX)
        return;
    if (self->segments[segment] == NULL)
        self->segments[segment] = calloc((size_t)BUCKETS_MIN << (segment - 1), sizeof(struct bucket));
    if (self->segments[segment] == NULL)
        return;
    struct bucket *from = bucket_at(self, self->count - self->level);
    struct place *place = from->first;
    *from = (struct bucket){0};
    self->count++;
    if (self->count == 2 * self->level)
        self->level = self->count;
    while (place != NULL) {
        struct place *next = place->next;
        enter(self, place);
        place = next;
    }
}

struct pattern_index *pattern_index_create(uint64_t secret)
{
    struct pattern_index *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->segments[0] = calloc(BUCKETS_MIN, sizeof(struct bucket));
    if (self->segments[0] == NULL) {
        free(self);
        return NULL;
    }
    self->count = self->level = BUCKETS_MIN;
    self->secret = secret;
    return self;
}

void pattern_index_destroy(struct pattern_index *self)
{
    if (self == NULL)
        return;
    ASSERT(self->entered == 0 && self->any == NULL);
    for (unsigned i = 0; i < SEGMENTS_MAX; i++)
        free(self->segments[i]);
    free(self->beginnings);
    free(self);
}

/* --- Patterns ------------------------------------------------------------------------------------------------------
 */

/* A match looks for no text of a kind and size that nobody has. */
static void count_place(struct pattern_index *self, const struct place *place, int by)
{
    uint32_t *counter = place->kind == PLACE_KEY      ? &self->keys
                        : place->kind == PLACE_PREFIX ? &self->prefixes[place->size]
                                                      : &self->literals[place->size];
    *counter += (uint32_t)by;
    if (place->kind == PLACE_LITERAL && self->beginnings[place->beginning] != UINT8_MAX)
        self->beginnings[place->beginning] = (uint8_t)(self->beginnings[place->beginning] + by);
}

static size_t weigh(void *arg, const struct pattern_literal *literal)
{
    const struct pattern_index *self = arg;
    uint64_t hash = hash_literal(self->secret, load_word(literal->text), literal->size);
    size_t count = 0;
    for (const struct place *place = bucket_of(self, hash)->first; place != NULL && count < WEIGHT_MAX;
         place = place->next)
        count += place->hash == hash;
    return count;
}

static struct place place_of_beginning(const struct pattern_index *self, const struct pattern *pattern)
{
    size_t size;
    const char *prefix = pattern_prefix(pattern, &size);
    uint64_t hash = self->secret;
    for (size_t i = 0; i < size; i++)
        hash = hash_more(hash, prefix[i]);
    if (pattern_kind(pattern) == WIRE_PATTERN_KEY)
        return (struct place){.kind = PLACE_KEY, .hash = hash_key(hash), .size = (uint16_t)size};
    return (struct place){.kind = size == 0 ? PLACE_ANY : PLACE_PREFIX, .hash = hash, .size = (uint16_t)size};
}

enum sluice_status pattern_index_add(struct pattern_index *self, const struct pattern *pattern, void *owner,
                                     struct pattern_item **items)
{
    struct pattern_literal literals[PATTERN_LITERALS_MAX];
    size_t literal_count = pattern_literals(pattern, weigh, self, literals);
    size_t count = literal_count > 0 ? literal_count : 1;
    if (literal_count > 0 && self->beginnings == NULL) {
        self->beginnings = calloc(BEGINNINGS, sizeof(*self->beginnings));
        if (self->beginnings == NULL)
            return SLUICE_MEMORY;
    }
    struct pattern_item *item = calloc(1, sizeof(*item) + count * sizeof(struct place));
    if (item == NULL)
        return SLUICE_MEMORY;
    *item = (struct pattern_item){.next = *items, .pattern = pattern, .owner = owner, .count = count};
    *items = item;
    item->places[0] = place_of_beginning(self, pattern);
    for (size_t i = 0; i < literal_count; i++) {
        uint64_t word = load_word(literals[i].text);
        item->places[i] = (struct place){.kind = PLACE_LITERAL,
                                         .hash = hash_literal(self->secret, word, literals[i].size),
                                         .size = literals[i].size,
                                         .beginning = (uint16_t)beginning_of(word)};
    }
    for (size_t i = 0; i < count; i++) {
        struct place *place = &item->places[i];
        place->item = item;
        if (place->kind == PLACE_ANY) {
            link_place(&self->any, place);
            continue;
        }
        if (++self->entered > self->count)
            grow(self);
        enter(self, place);
        count_place(self, place, 1);
    }
    return SLUICE_OK;
}

void pattern_index_remove(struct pattern_index *self, struct pattern_item **items)
{
    while (*items != NULL) {
        struct pattern_item *item = *items;
        *items = item->next;
        for (size_t i = 0; i < item->count; i++) {
            struct place *place = &item->places[i];
            *place->at = place->next;
            if (place->next != NULL)
                place->next->at = place->at;
            if (place->kind == PLACE_ANY)
                continue;
            self->entered--;
            count_place(self, place, -1);
        }
        free(item);
    }
}

/* --- Matching ------------------------------------------------------------------------------------------------------
 */

struct match {
    struct pattern_index *index;
    const char *key;
    size_t size;
    void (*found)(void *arg, void *owner);
    void *arg;
    size_t tried;
};

static void judge(struct match *match, struct pattern_item *item)
{
    if (item->asked == match->index->asked)
        return;
    item->asked = match->index->asked;
    match->tried++;
    if (pattern_match(item->pattern, match->key, match->size))
        match->found(match->arg, item->owner);
}

static void look_up(struct match *match, uint64_t hash)
{
    const struct bucket *bucket = bucket_of(match->index, hash);
    if ((bucket->holds & bit_of(hash)) == 0)
        return;
    for (const struct place *place = bucket->first; place != NULL; place = place->next)
        if (place->hash == hash)
            judge(match, place->item);
}

static void match_literals(struct match *match)
{
    static const uint8_t sizes[] = PATTERN_LITERAL_SIZES;
    const struct pattern_index *self = match->index;
    char text[KEY_BYTES_MAX + 8];
    size_t folded = pattern_fold(match->key, match->size, text);
    memset(text + folded, 0, 8);
    for (size_t at = 0; at + sizes[0] <= folded; at++) {
        uint64_t word = load_word(text + at);
        if (self->beginnings[beginning_of(word)] == 0)
            continue;
        for (size_t i = 0; i < sizeof(sizes) && at + sizes[i] <= folded; i++)
            if (self->literals[sizes[i]] > 0)
                look_up(match, hash_literal(self->secret, word, sizes[i]));
    }
}

size_t pattern_index_match(struct pattern_index *self, const char *key, size_t size,
                           void (*found)(void *arg, void *owner), void *arg)
{
    ASSERT(size > 0 && size <= KEY_BYTES_MAX);
    struct match match = {self, key, size, found, arg, 0};
    self->asked++;
    for (const struct place *place = self->any; place != NULL; place = place->next)
        judge(&match, place->item);
    uint64_t hash = self->secret;
    for (size_t i = 0; i < size; i++) {
        hash = hash_more(hash, key[i]);
        if (self->prefixes[i + 1] > 0)
            look_up(&match, hash);
    }
    if (self->keys > 0)
        look_up(&match, hash_key(hash));
    if (self->beginnings != NULL)
        match_literals(&match);
    return match.tried;
}
