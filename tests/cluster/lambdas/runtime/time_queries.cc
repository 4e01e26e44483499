/* For test_time_queries.py: makes each time query through the C interface and through the C++ one. */
#include "api/sluice_lambda.hpp"

namespace
{

using numbers = std::vector<int>;

int number(const sluice_lambda_object &found)
{
    return sluice::object(found).as<int>();
}

int collect(void *into, const sluice_lambda_object *found)
{
    static_cast<numbers *>(into)->push_back(number(*found));
    return 0;
}

int collect_first(void *into, const sluice_lambda_object *found)
{
    return collect(into, found) + 1;
}

void in_c(const sluice_host *host, sluice_context *run, const char *key, uint64_t time,
          std::map<std::string, numbers> &out)
{
    sluice_lambda_object at{}, near{}, none{};
    at.content_type = near.content_type = "";
    numbers &results = out["c_results"];
    results.push_back(sluice_get_by_event_time(host, run, key, time, &at));
    results.push_back(sluice_query_one(host, run, SLUICE_QUERY_NEAREST, key, time, 2, &near));
    results.push_back(sluice_get_nearest(host, run, key, time, 0, &none));
    results.push_back(sluice_get_nearest(host, run, key, time, 2, &none));
    sluice_query query{};
    query.kind = SLUICE_QUERY_RANGE;
    query.flags = SLUICE_QUERY_VALUES;
    query.key = key;
    results.push_back(host->query(run, &query, collect, &out["c_range"])); /* it has no size */
    query.size = sizeof(query);
    if (host->query(run, &query, collect, &out["c_range"]) != 0 ||
        host->query(run, &query, collect_first, &out["c_stopped"]) != 0)
        throw std::runtime_error("a range failed");
    query.flags |= SLUICE_QUERY_PREFIX | SLUICE_QUERY_DESCENDING;
    results.push_back(host->query(run, &query, collect, &out["c_range"]));
    /* These two have outlived the later queries. */
    out["c_at"] = {number(at)};
    out["c_nearest"] = {number(near)};
}

std::string json(const std::map<std::string, numbers> &answers)
{
    std::string text;
    for (const auto &[name, values] : answers) {
        text += (text.empty() ? "{\"" : ",\"") + name + "\":[";
        for (size_t i = 0; i < values.size(); i++)
            text += (i == 0 ? "" : ",") + std::to_string(values[i]);
        text += "]";
    }
    return text + "}";
}

} // namespace

SLUICE_LAMBDA(config)
{
    (void)config;
    sluice::on_glob("*/ask", [](const sluice::event &event, sluice::context &context) {
        const std::string name = event.key().substr(0, event.key().find('/')), key = name + "/data/a";
        const auto all = [](const auto &query) {
            return query.select([](const sluice::object &found) { return found.as<int>(); }).to_vector();
        };
        const sluice::instant time = event.object_time();
        std::map<std::string, numbers> out;
        in_c(context.host(), context.raw(), key.c_str(), event.raw().object_time_ns, out);
        out["at"] = {context.get_by_event_time(key, time).value().as<int>()};
        out["nearest"] = {context.nearest(key, time, std::chrono::seconds(1)).value().as<int>()};
        out["list"] = all(context.list_by_event_time(name + "/data/", time));
        out["range"] = all(context.range(key).by_event_time().since(time));
        out["descending"] = all(context.range(key).until(event.time()).descending().limit(2));
        out["prefix"] = all(context.prefix_range(name + "/data/"));
        context.put(name + "/answer", json(out));
    });
}
