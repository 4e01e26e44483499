# Compiles the console into the gateway. The Makefile includes this file.

console_sources := $(sort $(wildcard $(foreach e,html js css svg,gateway/console/*.$(e) gateway/console/*/*.$(e))))
console_packages := libjs-chart.js node-diff python3-xstatic-dagre
# NAME=FILE, where NAME is the path below /console/.
console_table := $(foreach f,$(console_sources),$(f:gateway/console/%=%)=$(f)) \
                 lib/chart.js=/usr/share/javascript/chart.js/chart.min.js \
                 lib/dagre.js=/usr/lib/python3/dist-packages/xstatic/pkg/dagre/data/dagre.min.js \
                 lib/diff.js=/usr/share/nodejs/diff/lib/index.mjs \
                 lib/lambda-options.js=$(out)/gen/console/lambda-options.js \
                 lib/licenses.txt=$(out)/gen/console/licenses.txt
console_files := $(foreach p,$(console_table),$(lastword $(subst =, ,$(p))))
$(call stamp,$(out)/gen/console/table,$(console_table))

$(out)/gen/console/licenses.txt: $(wildcard $(console_packages:%=/usr/share/doc/%/copyright))
	$(Q)tail -v -n +1 $(console_packages:%=/usr/share/doc/%/copyright) >$@
$(out)/gen/console/lambda-options.js: protocol/lambda/options/lambda_option_list.h
	$(Q)echo 'export default [LAMBDA_OPTIONS(NAME, NAME, NONE)];' | $(CC) -E -P -imacros $< '-DNAME(name, ...)=#name,' '-DNONE(...)=' -x c - >$@
$(out)/gen/console/files.c: scripts/embed-console $(addprefix $(out)/gen/console/,table licenses.txt lambda-options.js) $(wildcard $(console_files))
	$(call say,EMBED,$@)scripts/embed-console $(console_table) >$@
$(out)/gen/console/files.c.o: $(out)/gen/console/files.c $(out)/flags | $(out)/libraries-checked
	$(call say,CC,$<)$(CC) $(cflags) -c -o $@ $<
$(call library,gateway/http): $(out)/gen/console/files.c.o
