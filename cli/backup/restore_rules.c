/* Restores the rules of alerts after a copy of versions, which has the alerts themselves. */
#include "cli/backup/backup_chain.h"
#include "cli/backup/restore_site.h"

int restore_rules(struct restore_site *self, const json_t *begin)
{
    const json_t *rules = backup_site_list(begin, "rules");
    int code = CLI_OK;
    for (size_t i = 0; i < json_array_size(rules); i++) {
        const json_t *wanted = json_array_get(rules, i);
        const char *name = backup_text(wanted, "name");
        json_auto_t *own = nullptr;
        struct restore_call call = {.method = "GET", .route = "/v1/rules/", .name = name, .quiet = {404}, .out = &own};
        if (restore_site_call(self, call) == 200) {
            if (!json_equal(json_object_get(own, "rule"), json_object_get(wanted, "rule")))
                restore_site_omit(self, "the rule %s: this store has its own", name);
            continue;
        }
        call = (struct restore_call){
            .method = "PUT", .route = call.route, .name = name, .body = json_object_get(wanted, "rule")};
        if (restore_site_call(self, call) != 200) {
            restore_site_omit(self, "the rule %s: see the error above", name);
            code = CLI_ERROR;
        } else if (json_is_true(json_object_get(wanted, "hides_webhook"))) {
            restore_site_omit(self, "the webhook of the rule %s: the backup's token lacked the role admin", name);
        }
    }
    return code;
}
