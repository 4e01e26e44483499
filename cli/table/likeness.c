#include "cli/table/likeness.h"

#include <string.h>

#include "cli/table/read/column_type.h"
#include "cli/table/readings.h"
#include "protocol/text/json_members.h"

/* The cell's text and a zero byte follow it. */
struct __attribute__((packed)) saved_cell {
    const struct column *column;
    bool called_missing; /* by --missing */
};

bool likeness_save_cells(struct conversion *conversion, struct bytes *out)
{
    const struct table *table = &conversion->table;
    bool debatable = false;
    for (size_t i = 0; i < table->row_size; i++) {
        const struct column *column = table->row[i];
        if (!conversion__stores(conversion, column))
            continue;
        const struct saved_cell saved = {column, conversion__is_missing(conversion, column)};
        append_json(out, (struct json_text){(const char *)&saved, sizeof(saved)});
        append_json(out, (struct json_text){column->cell, strlen(column->cell) + 1});
        debatable = debatable || saved.called_missing ||
                    (table->format == TABLE_CSV && column->cell[0] != '\0' && column_type_is_debatable(table, column));
    }
    return debatable;
}

static enum likeness compare_string(const char *cell, struct json_text json)
{
    struct bytes quoted = {0};
    append_quoted(&quoted, cell, strlen(cell));
    const bool begins = json.size <= quoted.size && memcmp(quoted.data, json.data, json.size - 1) == 0;
    const bool whole = json.size == quoted.size;
    bytes_free(&quoted);
    return !begins ? LIKENESS_NONE : whole ? LIKENESS_CELLS : LIKENESS_CUT;
}

/* `json` is empty if the value lacks the cell. */
static enum likeness compare_cell(const struct table *table, struct saved_cell saved, const char *cell,
                                  struct json_text json)
{
    char start[CELL_NUMBER_BYTES];
    if (table->format == TABLE_LINES)
        return json_text_equals(json, json_text_of(cell)) || (json.size == 0 && saved.called_missing) ? LIKENESS_CELLS
                                                                                                      : LIKENESS_NONE;
    if (json.size == 0)
        return cell[0] == '\0' || saved.called_missing || cell_is_missing(cell) ? LIKENESS_CELLS : LIKENESS_CUT;
    if (json.data[0] == '"')
        return compare_string(cell_unguarded(cell), json);
    if (cell_can_mean(cell, json))
        return LIKENESS_CELLS;
    for (size_t size = 1; size < sizeof(start) && size < strlen(cell); size++) {
        *(char *)mempcpy(start, cell, size) = '\0';
        if (cell_can_mean(start, json))
            return LIKENESS_CUT;
    }
    return LIKENESS_NONE;
}

static bool is_member_of(const struct column *column, struct json_text name)
{
    return json_text_equals(name, (struct json_text){(const char *)column->member.data, column->member.size - 1});
}

/* An import writes the members in the order of the cells. */
enum likeness likeness_of(const struct conversion *conversion, struct json_text saved_cells, struct json_text value)
{
    struct json_members members = {.rest = value};
    enum likeness likeness = LIKENESS_CELLS;
    if (value.size == 0 || !json_text_is_valid(value))
        return LIKENESS_NONE;
    const bool bare = conversion->value != NULL || !readings_is_object(value);
    bool pending = bare ? !json_text_equals(value, json_text_of("null")) : json_members_next(&members);
    for (const char *at = saved_cells.data; at < saved_cells.data + saved_cells.size; at += strlen(at) + 1) {
        struct saved_cell saved;
        memcpy(&saved, at, sizeof(saved));
        at += sizeof(saved);
        struct json_text json = {0};
        if (pending && (bare ? conversion->value != NULL || strcmp(saved.column->name, "value") == 0
                             : is_member_of(saved.column, members.name))) {
            json = bare ? value : members.value;
            pending = !bare && json_members_next(&members);
        }
        const enum likeness found = compare_cell(&conversion->table, saved, at, json);
        if (found == LIKENESS_NONE || (found == LIKENESS_CUT && pending))
            return LIKENESS_NONE;
        likeness = found == LIKENESS_CUT ? found : likeness;
    }
    return !pending && (bare || members.complete) ? likeness : LIKENESS_NONE;
}
