/* The C++ twin of the lambdas in test_timers.py, test_windows.py and test_fan_in*.py. */
#include <random>

#include "api/sluice_lambda.hpp"

using namespace std::chrono_literals;

static std::string text(sluice::instant time)
{
    return std::to_string(time.time_since_epoch().count());
}

/* Under a key that no other run uses. */
static void report(sluice::context &context, const std::string &kind, const std::string &items)
{
    std::random_device random;
    context.put("out/" + kind + "/" + std::to_string(random()) + std::to_string(random()), "[" + items + "]");
}

static void total(const sluice::window &window, sluice::context &context)
{
    long count = 0, sum = 0;
    for (const auto &each : window.versions(context)) {
        count++;
        sum += each.as<long>();
    }
    report(context, "window",
           '"' + window.key() + "\", " + text(window.start()) + ", " + text(window.end()) + ", " +
               std::to_string(count) + ", " + std::to_string(sum));
}

SLUICE_LAMBDA(config)
{
    if (config.find("windows") != std::string::npos) {
        sluice::on_window("in/", 200ms, 200ms, total);
        sluice::on_window("in/*", 500ms, 150ms, total, SLUICE_GLOB);
    } else if (config.find("daily") != std::string::npos) {
        sluice::daily("02:30", "Europe/Berlin",
                      [](auto &event, auto &context) { report(context, "tick", "\"\", " + text(event.time())); });
    } else if (config.find("results") != std::string::npos) {
        sluice::on_results("found/", "classes/", 1500ms, [](auto &results, auto &context) {
            std::string items = text(results.origin_time()) + ", \"" + results.list().key() + '"';
            for (const auto &[name, each] : results)
                items += ", \"" + name + "=" + each.text() + '"';
            for (const std::string &name : results.missing())
                items += ", \"" + name + "=\"";
            report(context, "answer", items);
        });
    } else if (config.find("fan-in") != std::string::npos) {
        sluice::on_all({"line/raw/", "line/left/", "line/right/"}, 600ms, [](auto &inputs, auto &context) {
            std::string items = text(inputs.origin_time());
            for (const auto &each : inputs)
                items += ", \"" + (each ? each->text() : "") + '"';
            report(context, "joined", items);
        });
    } else {
        sluice::on_prefix("in/", [](auto &event, auto &context) {
            if (event.deleted())
                context.cancel_timer("silent");
            else
                context.set_timer("silent", 400ms);
        });
        sluice::on_timer("silent", [](auto &event, auto &context) {
            report(context, "silent", '"' + event.key() + "\", " + text(event.time()));
        });
        sluice::every(200ms,
                      [](auto &event, auto &context) { report(context, "tick", "\"\", " + text(event.time())); });
    }
}
