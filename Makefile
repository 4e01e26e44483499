# Sluice. `make help` lists the targets. V=1 shows whole commands, BUILD=dir moves the output,
# MODE=asan|tsan builds with sanitizers into a folder of their own below it, and MODE=lto with link-time optimization.
# COMPILER_LAUNCHER=ccache compiles the objects through that program.
BUILD ?= build
MODE ?= release
out := $(BUILD)$(if $(filter-out release,$(MODE)),/$(MODE))
jobs ?= $(shell nproc)

MAKEFLAGS += --no-builtin-rules
.DEFAULT_GOAL := all
.DELETE_ON_ERROR:
.SECONDARY:

# --- Compilers and flags -----------------------------------------------------------------------------------------

# Flags from the command line add to the project's own. Make would ignore every later `CFLAGS +=`, so they are turned
# into ordinary variables.
define ordinary
given := $$($(1))
override undefine $(1)
$(1) := $$(given)
endef
$(foreach v,CFLAGS CXXFLAGS LDFLAGS LDLIBS,$(if $(filter command,$(origin $(v))),$(eval $(call ordinary,$(v)))))
# Other flags bring other warnings, which must not stop a user's build.
WERROR ?= $(if $(CPPFLAGS)$(CFLAGS)$(CXXFLAGS),,-Werror)

warnings := -Wall -Wextra -Wconversion -Wshadow $(WERROR)
mode_release := -O2 -g -fstack-protector-strong
mode_lto := $(mode_release) -flto=auto
mode_asan := -O1 -g1 -fsanitize=address,undefined -fno-sanitize-recover=undefined -fno-omit-frame-pointer
mode_tsan := -O1 -g1 -fsanitize=thread -fno-omit-frame-pointer
mode_coverage := -O0 -g --coverage
mode_fuzz := -O1 -g1 -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=undefined -Wno-error
mode := $(or $(mode_$(MODE)),$(error MODE is release, lto, asan, tsan, coverage or fuzz; got "$(MODE)"))
ifeq ($(MODE),fuzz)
CC := clang-22
CXX := clang++-22
warnings := $(filter-out -Werror,$(warnings)) # clang warns of other things; gcc's word is what holds the build
endif

is_clang := $(findstring clang,$(shell $(CC) --version))

# An empty definition agrees with a plain `#define _GNU_SOURCE` in a source file.
common := -I. -I$(out)/gen -MMD -MP -pthread $(mode) $(CPPFLAGS)
# Unions are hashed, stored and sent whole, but GCC's `{0}` clears only their first member by default.
whole_unions := $(if $(is_clang),,-fzero-init-padding-bits=unions)
cflags = -std=gnu23 -D_GNU_SOURCE= $(whole_unions) $(common) $(warnings) $(CFLAGS)
# Debian's Abseil includes <ciso646>, which warns since C++20. Without the assertions, std::string calls a function
# that Debian 12's libstdc++ lacks.
cxxflags = -std=gnu++23 -D_GLIBCXX_ASSERTIONS $(whole_unions) $(common) $(warnings) -Wno-cpp $(CXXFLAGS)
libs := -lrocksdb -lmicrohttpd -lgnutls -lcurl -lgrpc -lgpr -lprotobuf-c -ljansson -lzip -lz -lzstd -lsnappy -lre2 -labsl_time -labsl_time_zone -lisal -lssl -lcrypto -linih -lfuse3 -lseccomp -libverbs -lrdmacm -ldl -lpthread -lm $(LDLIBS)
# For the objects that libsluice.so shares with the programs.
pic := -fPIC -fno-semantic-interposition

Q := $(if $(V),,@)
say = $(if $(V),,@printf '%-7s %s\n' $(1) $(2);)

# --- What is built -----------------------------------------------------------------------------------------------

# From high to low, as the linker needs them; scripts/borders checks this order.
folders := gateway gateway/http gateway/grpc gateway/service gateway/alerts gateway/mirror gateway/text node client core/lambda core/cluster core/shard core/clock core/versions core/rdma core/consensus core/base protocol
protos := $(wildcard api/proto/*.proto)
lambdas := $(patsubst lambdas/%/,%,$(sort $(dir $(wildcard lambdas/*/*.c lambdas/*/*.cc))))
units := $(patsubst tests/unit/%/,%,$(sort $(dir $(wildcard tests/unit/*/test_*.c))))
fuzz_sources := $(wildcard tests/fuzz/*/fuzz_*.c)
fuzzers := $(basename $(notdir $(fuzz_sources)))
single := $(basename $(wildcard tests/bench/*.c tests/bench/micro/*.c tests/cluster/api/contract/*.c tests/cluster/objects/series/*.c tests/rdma-vm/*.c)) # one file, one program

# A folder's sources include those of its subfolders at any depth, except these, which are built on their own.
apart := %/main %/fixtures gateway/http gateway/grpc gateway/service gateway/alerts gateway/mirror gateway/text tests/sim/paxos
with_subfolders = $(foreach d,$(1),$(d) $(call with_subfolders,$(filter-out $(apart),$(patsubst %/,%,$(filter %/,$(wildcard $(d)/*/))))))
sources = $(sort $(wildcard $(foreach d,$(call with_subfolders,$(1)),$(d)/*.c $(d)/*.cc)))
objects = $(patsubst %,$(out)/%.o,$(call sources,$(1)))
library = $(out)/lib$(notdir $(1)).a

proto_c := $(patsubst %.proto,$(out)/gen/%.pb-c.c,$(protos) gateway/text/prometheus/remote.proto) $(out)/gen/api/proto/descriptors.pb-c.c
libraries := $(foreach d,$(folders),$(call library,$(d)))
programs := $(if $(call sources,cli),$(out)/sluice) $(if $(call sources,node/main),$(out)/sluiced) \
            $(if $(call sources,gateway/main),$(out)/sluice-gateway) $(out)/fabric-perf
# The only program that links FFmpeg. `sluice` starts it.
video_program := $(out)/sluice-video
modules := $(patsubst %,$(out)/lambdas/%.so,$(lambdas) python)
unit_programs := $(patsubst %,$(out)/tests/unit-%,$(units))
# The same tests under tests/unit/runner.c, which starts them much faster.
forking_programs := $(unit_programs:=-forking)
unit = $(out)/tests/unit-$(1) $(out)/tests/unit-$(1)-forking
fixtures := $(addprefix $(out)/,$(addsuffix .so,$(basename $(wildcard tests/unit/*/fixtures/*.c tests/unit/*/fixtures/*.cc)))) # shared objects that tests load
sim_program := $(if $(call sources,tests/sim),$(out)/tests/sim/sim)
sim_paxos := $(out)/tests/sim/paxos/sim_paxos
# Judges histories: linked by the simulator, and a program of its own.
check_library := $(out)/tests/libcheck.a
# A node of a release that is one ahead (protocol/release.c), for tests that roll it out.
next_release := $(out)/next/sluiced
# One that holds its cluster at the last release's level, for tests of the data that is stored there.
held_release := $(out)/held/sluiced
# A node whose runs record no evidence, for tests/bench/delivery.py.
without_evidence := $(out)/sluiced-without-evidence
chaos_programs := $(out)/tests/chaos/load $(out)/tests/chaos/weather
test_programs := $(unit_programs) $(sim_program) $(sim_paxos) $(out)/tests/linear $(chaos_programs) $(next_release) $(held_release) $(without_evidence) $(addprefix $(out)/,$(single))

.PHONY: all run deps test test-deep test-long lint chaos kills ledger past unit units tests sim sim-paxos sim-campaign coverage mutants model stress bench demo fuzz fuzzers rdma-vm libraries format clean help
all: libraries $(programs) $(video_program) $(modules) ## build the programs and the example lambdas (the default)
libraries: $(libraries)
tests: $(test_programs) ## build every test program
.PHONY: test-helpers units-forking
# What the pytest tests of `make test` run, besides the product.
test-helpers: $(next_release) $(held_release) $(addprefix $(out)/,$(filter tests/cluster/%,$(single))) $(out)/tests/unit/lambda/fixtures/hostile.so
units: $(patsubst %,$(out)/tests/unit-%,$(or $(UNIT),$(units)))
units-forking: $(forking_programs)

# --- Rules -------------------------------------------------------------------------------------------------------

# Changed flags rebuild everything, and a removed source leaves its archive.
quoted = '$(subst ','\'',$(1))'
stamp = $(shell mkdir -p $(dir $(1)); printf '%s\n' $(call quoted,$(2)) | cmp -s - $(1) || printf '%s\n' $(call quoted,$(2)) >$(1))
$(call stamp,$(out)/flags,$(CC) $(CXX) $(cflags) $(cxxflags) $(pic) $(LDFLAGS) $(libs))
$(call stamp,$(out)/sources,$(call sources,$(folders) cli video node/main core/rdma/main gateway/main tests/check tests/check/main tests/sim tests/sim/paxos tests/unit))

# Every object waits for the generated sources, and so for this check.
$(proto_c): | $(out)/libraries-checked
$(out)/libraries-checked: scripts/check-libraries $(out)/flags
	$(Q)$< $(CC) -D_GNU_SOURCE $(CPPFLAGS) $(CFLAGS) -isystem /usr/include/$(python) && touch $@

$(out)/%.c.o: %.c $(out)/flags | $(proto_c)
	$(call say,CC,$<)mkdir -p $(@D); $(COMPILER_LAUNCHER) $(CC) $(cflags) -c -o $@ $<
$(out)/next/%.c.o: CFLAGS += -DSLUICE_RELEASE_NEXT
$(out)/next/%.c.o: %.c $(out)/flags | $(proto_c)
	$(call say,NEXT,$<)mkdir -p $(@D); $(COMPILER_LAUNCHER) $(CC) $(cflags) -c -o $@ $<
$(out)/held/%.c.o: CFLAGS += -DSLUICE_RELEASE_HELD
$(out)/held/%.c.o: %.c $(out)/flags | $(proto_c)
	$(call say,HELD,$<)mkdir -p $(@D); $(COMPILER_LAUNCHER) $(CC) $(cflags) -c -o $@ $<
$(out)/%.cc.o: %.cc $(out)/flags | $(proto_c)
	$(call say,CXX,$<)mkdir -p $(@D); $(COMPILER_LAUNCHER) $(CXX) $(cxxflags) -c -o $@ $<
$(out)/gen/%.pb-c.c: %.proto
	$(call say,PROTO,$<)mkdir -p $(out)/gen; protoc-c --c_out=$(out)/gen $<
# What gRPC's reflection answers from (protocol/descriptors.h): all descriptors as one C array.
$(out)/gen/api/proto/descriptors.pb-c.c: $(protos) $(out)/gen/api/proto/sluice.pb-c.c
	$(call say,PROTO,$@)mkdir -p $(@D); protoc-c --descriptor_set_out=$@.bin $(protos) && \
	{ printf '#include "protocol/descriptors.h"\nconst unsigned char api_descriptors[] = {\n#embed "$(@F).bin"\n'; \
	printf '};\nconst size_t api_descriptors_size = sizeof(api_descriptors);\n'; \
	printf '#include "api/proto/sluice.pb-c.h"\nconst ProtobufCServiceDescriptor *const api_services[] = {\n'; \
	sed -En '/^service /{s/([a-z])([A-Z])/\1_\2/g; s/service (\w+).*/\&sluice__v1__\L\1__descriptor,/p}' api/proto/sluice.proto; \
	printf 'NULL};\n'; } >$@
$(out)/gen/%.pb-c.c.o: $(out)/gen/%.pb-c.c $(out)/flags
	$(call say,CC,$<)$(CC) -std=gnu23 $(common) $(CFLAGS) -c -o $@ $<

$(foreach d,$(folders),$(eval $(call library,$(d)): $(call objects,$(d))))
$(call library,protocol): $(proto_c:=.o)
$(libraries) $(check_library): $(out)/sources
	$(call say,AR,$@)rm -f $@; $(AR) qcs $@ $(filter %.o,$^)

# One C++ linker for all: RocksDB, RE2 and gRPC are C++ inside. What a program does not use is not linked.
# Link-time optimization adds calls of the unwinder after the linker would have dropped its library.
as_needed := -lgcc_s -Wl,--as-needed
link = $(CXX) $(mode) $(LDFLAGS) -pthread -o $@ $(filter %.o,$^) $(filter %.a,$^) $(as_needed) $(libs) $(LDLIBS)
$(out)/sluice: $(call objects,cli)
$(out)/sluice $(out)/fuzz_mqtt: LDLIBS += -lmosquitto
$(video_program): $(call objects,video cli/common cli/video)
$(video_program): LDLIBS += -lavformat -lavcodec -lswscale -lavutil
$(out)/sluiced: $(call objects,node/main)
$(out)/sluice-gateway: $(call objects,gateway/main)
$(out)/fabric-perf: $(call objects,core/rdma/main)
$(next_release): $(out)/next/protocol/release.c.o $(call objects,node/main)
$(held_release): $(out)/held/protocol/release.c.o $(call objects,node/main)
$(without_evidence): $(call objects,tests/bench/evidence node/main)
$(without_evidence): LDFLAGS += -Wl,--wrap=lambda__evidence_reset
$(check_library): $(call objects,tests/check)
$(out)/tests/linear: $(call objects,tests/check/main) $(check_library)
$(out)/tests/sim/sim: $(call objects,tests/sim) $(check_library)
$(sim_paxos): $(call objects,tests/sim/paxos)
# libsluice runs in simulated time, over a fabric of the simulator's own.
$(out)/tests/sim/sim: LDFLAGS += -Wl,--wrap=clock_monotonic_ns,--wrap=clock_realtime_ns,--wrap=random_os
# Reads of the store can fail there.
$(out)/tests/sim/sim: LDFLAGS += -Wl,--wrap=versions_entry,--wrap=versions_read_as,--wrap=versions_latest,--wrap=versions_by_version,--wrap=versions_by_time,--wrap=versions_repair,--wrap=versions_compact
$(out)/tests/sim/sim: LDFLAGS += -Wl,--wrap=versions_deferred,--wrap=versions_await,--wrap=versions_awaited,--wrap=versions_fetch_done,--wrap=versions_fetch_release,--wrap=versions_load_key,--wrap=versions_next,--wrap=versions_revision_after
$(out)/tests/sim/sim: LDFLAGS += -Wl,--wrap=versions_destroy,--wrap=versions_erase,--wrap=store_erase,--wrap=store_erase_later,--wrap=store_erasing,--wrap=store_next_group,--wrap=store_flush
$(out)/tests/sim/sim: LDFLAGS += -Wl,--wrap=store_restores,--wrap=store_set_restores
$(out)/tests/sim/sim: LDFLAGS += -Wl,--wrap=export_start,--wrap=export_start_facts,--wrap=export_next,--wrap=export_result,--wrap=export_release
# The real lambda host runs there, with its threads as coroutines and its lambdas in the program itself.
sim_threads := pthread_create pthread_join pthread_mutex_lock pthread_mutex_trylock pthread_mutex_unlock pthread_cond_wait \
               pthread_cond_clockwait pthread_cond_signal pthread_cond_broadcast sem_wait sem_clockwait sem_post usleep ppoll \
               clock_gettime sched_setscheduler queue_push dlopen lambda_host_check lambda__outputs_record lambda_large__collect lambda__crash_watch thread_runs_user_code shared_enable
$(out)/tests/sim/sim: LDFLAGS += $(sim_threads:%=-Wl,--wrap=%) -Wl,--export-dynamic-symbol=sluice_lambda_initialize
$(call unit,check): $(call objects,tests/unit/check) $(check_library)
$(out)/tests/chaos/load: $(out)/tests/chaos/load.c.o $(out)/tests/chaos/http.c.o
$(out)/tests/chaos/weather: $(out)/tests/chaos/weather.c.o
$(out)/tests/chaos/weather: LDLIBS += -lnetfilter_queue
$(foreach p,$(single),$(eval $(out)/$(p): $(out)/$(p).c.o))
$(out)/tests/bench/micro/lambda_bench: | $(out)/tests/unit/lambda/fixtures/stamp.so $(out)/tests/unit/lambda/fixtures/tally.so $(out)/tests/unit/lambda/fixtures/empty.so
$(out)/tests/bench/micro/lambda_bench: private LDFLAGS += -Wl,--wrap=clock_monotonic_ns,--wrap=sem_clockwait
# A folder's unit tests see its archive and those that the linker finds below it.
from = $(if $(filter %/lib$(1).a,$(firstword $(2))),$(2),$(if $(2),$(call from,$(1),$(wordlist 2,99,$(2)))))
$(foreach u,$(units),$(eval $(call unit,$(u)): $(call objects,tests/unit/$(u)) $(or $(call from,$(u),$(libraries)),$(libraries))))
# Whole nodes in simulated time.
$(out)/tests/bench/put_cost: LDFLAGS += -Wl,--wrap=clock_monotonic_ns,--wrap=clock_realtime_ns,--wrap=random_os
# libsluice is tested in simulated time.
$(call unit,client): LDFLAGS += -Wl,--wrap=clock_monotonic_ns
# tests/unit/shard/replication/test_repair.c decides when a read of the fetch thread ends.
$(call unit,shard): LDFLAGS += -Wl,--wrap=rocksdb_release_snapshot
# tests/unit/shard/test_retention.c and test_backfills.c count these reads, or make them fail.
$(call unit,shard): LDFLAGS += -Wl,--wrap=versions_header,--wrap=versions_next,--wrap=versions_by_version
# This turns on the checks of core/base/audit.h.
$(call unit,shard) $(call unit,cluster): $(out)/tests/unit/versions/audit.c.o
$(call unit,versions) $(out)/fuzz_wal $(out)/fuzz_values: $(out)/tests/sim/platform/value_disk.c.o
# A sweep deletes between two steps of a read (test_sweep_races.c).
$(call unit,versions): LDFLAGS += -Wl,--wrap=rocksdb_write,--wrap=rocksdb_get_pinned,--wrap=rocksdb_create_iterator,--wrap=rocksdb_create_snapshot,--wrap=log_write
# tests/unit/versions/test_yielding.c counts these calls.
$(call unit,versions): LDFLAGS += -Wl,--wrap=sched_yield
# The CLI is a program and no archive: its tests see what its commands share.
$(call unit,cli): $(patsubst %,$(out)/cli/%.c.o,common/common lambda/draw common/show common/sse remote/layout)
$(call unit,cli): $(patsubst %,$(out)/video/%.c.o,bitstream capture_clock capture_delay) $(call objects,video/syntax)
# So is fabric-perf.
$(call unit,rdma): $(out)/core/rdma/main/judge.c.o
# A card made of memory stands in for libibverbs and librdmacm, between peers like those of the other providers' tests.
$(call unit,verbs): $(patsubst %,$(out)/tests/unit/rdma/%.c.o,peer certificates)
$(unit_programs) $(forking_programs): LDLIBS += -lcriterion
# Optimizing the tests themselves would take a third of the build's time.
unit_flags := $(if $(filter release asan tsan,$(MODE)),-O0)
$(out)/tests/unit/%.c.o: CFLAGS += $(unit_flags)
# CI needs no debugger, and locating optimized variables for one takes a third of the build's time.
ifeq ($(CI)$(is_clang)$(MODE),truerelease)
$(out)/%.c.o: CFLAGS += -fno-var-tracking
endif
# With a sanitizer, optimizing doubles the time to compile. That pays only for the code in which the tests spend theirs.
ifneq ($(filter asan tsan,$(MODE)),)
$(patsubst %,$(out)/%/%.c.o,cli client core/cluster core/lambda gateway node python tests/sim video): CFLAGS += -O0
endif
# Tracking Criterion's macros takes another fifth. Without it they cause warnings, which are left to the sanitizer builds.
ifeq ($(MODE),release)
$(out)/tests/unit/%.c.o: CFLAGS += -g1 $(if $(is_clang),,-ftrack-macro-expansion=0 -w)
endif
$(forking_programs): LDFLAGS += $(if $(shell command -v ld.gold),-fuse-ld=gold)
$(out)/tests/unit/%.so: CXXFLAGS += $(filter -O0,$(unit_flags))
$(foreach u,$(units),$(eval $(call unit,$(u)): | $(filter $(out)/tests/unit/$(u)/%,$(fixtures))))
# The example lambdas are loaded like any other; their tests make images.
$(call unit,lambdas): LDLIBS += -ljpeg
$(call unit,lambdas): | $(modules)
$(call unit,lambda): | $(out)/lambdas/python.so
$(out)/tests/unit/%.so: tests/unit/%.c $(out)/flags api/sluice_lambda.h
	$(call say,FIXTURE,$<)mkdir -p $(@D); $(CC) $(filter-out -MMD -MP,$(cflags)) -fPIC -fvisibility=hidden -shared -o $@ $<
$(out)/tests/unit/%.so: tests/unit/%.cc $(out)/flags api/sluice_lambda.h api/sluice_lambda.hpp
	$(call say,FIXTURE,$<)mkdir -p $(@D); $(CXX) $(filter-out -MMD -MP,$(cxxflags)) -fPIC -fvisibility=hidden -fno-gnu-unique -shared -o $@ $<
$(unit_programs): $(out)/tests/unit/$(if $(filter-out release,$(MODE)),runner,report).c.o
$(forking_programs): $(out)/tests/unit/runner.c.o
$(programs) $(video_program) $(filter-out $(unit_programs),$(test_programs)): $(libraries)
$(programs) $(video_program) $(test_programs) $(forking_programs): $(out)/sources
	$(call say,LINK,$@)$(link)

# A lambda is a shared object of the public ABI; flags.mk in its folder may set LDLIBS.
define lambda
LDLIBS :=
-include $(2)/flags.mk
$(out)/lambdas/$(1).so: LDLIBS := $$(LDLIBS)
LDLIBS :=
$(out)/lambdas/$(1).so: $(call objects,$(2))
endef
$(foreach l,$(lambdas),$(eval $(call lambda,$(l),lambdas/$(l))))
$(eval $(call lambda,python,python/adapter))
$(out)/lambdas/%.o $(out)/python/adapter/%.o: CFLAGS += -fPIC -fvisibility=hidden
$(out)/lambdas/%.o: CXXFLAGS += -fPIC -fvisibility=hidden -fno-gnu-unique
$(modules):
	$(call say,LAMBDA,$@)mkdir -p $(@D); $(if $(filter %.cc.o,$^),$(CXX),$(CC)) $(mode) $(LDFLAGS) -shared -o $@ $^ -Wl,--as-needed $(LDLIBS)

include gateway/console/embed.mk
include packaging/install.mk

# --- Targets -----------------------------------------------------------------------------------------------------

deps: ## install the Debian packages that building and testing need
	@scripts/deps build test

run: ## build, and start a node and a gateway on this machine (ARGS= are handed on)
	@scripts/deps build
	@$(MAKE) --no-print-directory -j$(jobs) all
	@exec $(out)/sluice up $(ARGS)

test: ## build, and test every feature in a few minutes (ONLY="unit sim" picks steps of tests/steps.txt)
	@scripts/deps build test
	@set -f; exec scripts/test $(ONLY)

test-deep: ## the remaining tests: simulators, sanitizers, the RDMA machine, chaos, fuzzers, fault scenarios (ONLY=)
	@scripts/deps build test deep
	@set -f; exec scripts/test --deep $(ONLY)

test-long: ## the campaigns and the longest scenarios, on new seeds; CI does not run them (ONLY=, SLUICE_SEED=)
	@scripts/deps build test deep
	@set -f; exec scripts/test --long $(ONLY)

lint: libraries ## run clang-tidy, ruff and mypy on new files (FILES= picks some)
	@BUILD=$(out) exec scripts/lint $(FILES)

# Half of the time a test waits for a clock or a disk: so twice as many run as there are processors.
unit: units ## run the unit tests (UNIT=base picks a folder; MODE=asan, tsan)
	@bad=; for u in $(or $(UNIT),$(units)); do \
	    printf 'UNIT    %s (%s)\n' $$u $(MODE); $(out)/tests/unit-$$u --jobs $$((2 * $(jobs))) || bad="$$bad $$u"; done; \
	[ -z "$$bad" ] || { echo "unit tests failed:$$bad"; exit 1; }

stress: $(out)/tests/unit-rdma ## the fabric under fire, TIMES=100 as long as in `make unit`: millions of sleeps, deaths at every point (MODE=tsan)
	@SLUICE_STRESS=$(or $(TIMES),100) exec nice $(out)/tests/unit-rdma --filter 'stress/*' --verbose=1

sim_options = $(if $(SEED),--seed $(SEED)) $(if $(STEPS),--steps $(STEPS)) $(ARGS)
sim: $(sim_program) ## run the simulator (SEED=, SEEDS= how many, STEPS=; ARGS=--verbose)
	@exec $(sim_program) $(if $(SEEDS),--seeds $(SEEDS)) $(sim_options)

sim-paxos: $(sim_paxos) ## run the simulator of consensus alone, much faster than the whole (SEED=, SEEDS=, STEPS=)
	@exec $(sim_paxos) $(if $(SEEDS),--seeds $(SEEDS)) $(sim_options)

sim-campaign: $(sim_program) ## run the simulator on ever new seeds for MINUTES=10 (SEED= to begin elsewhere than now)
	@exec nice $(sim_program) --minutes $(or $(MINUTES),10) $(if $(SEED),,--seed $$(date +%s)000) $(sim_options)

coverage: ## what both simulators reach of core/consensus, core/shard and core/versions (SEEDS=400)
	@$(MAKE) --no-print-directory MODE=coverage $(addprefix $(BUILD)/coverage/tests/,sim/sim sim/paxos/sim_paxos unit-consensus)
	@exec nice tests/sim/coverage $(BUILD)/coverage $(or $(SEEDS),400) $(or $(STEPS),20000) $(ARGS)

mutants: $(sim_program) $(sim_paxos) ## plant deliberate bugs one by one, and show that the simulators find them (ARGS="--quick NAME...")
	@exec tests/sim/mutants/run $(BUILD) $(ARGS)

model: ## check the models of leader change, leases, members and wake-ups with spin (ARGS=--quick)
	@scripts/deps build test
	@core/consensus/model/run $(BUILD) $(ARGS)
	@core/rdma/model/run $(BUILD) $(ARGS)

bench: ## measure (ARGS= are handed on)
	@scripts/deps build bench
	@$(MAKE) --no-print-directory -j$(jobs) all tests
	@exec tests/bench/run $(ARGS)

kills: ## kill leaders under load, KILLS=20 on each fabric (SILENT=1 stops them instead, VOLATILE=1 writes to volatile pools), and account for every write
	@scripts/deps build test
	@$(MAKE) --no-print-directory -j$(jobs) all
	@SLUICE_BUILD=$(out) exec tests/cluster/nodes/kills.py --kills $(or $(KILLS),20) $(if $(SILENT),--silent) $(if $(VOLATILE),--volatile)

ledger: ## a random lambda's effects while a node dies every two seconds for MINUTES=5, each accounted for
	@scripts/deps build test
	@$(MAKE) --no-print-directory -j$(jobs) all
	@SLUICE_BUILD=$(out) SLUICE_KILL_SECONDS=$$(($(or $(MINUTES),5) * 60)) exec /usr/bin/python3 -m pytest -s tests/cluster/lambdas/runtime/test_exactly_once.py -k ledger

past: ## reads of the past against what was acknowledged, under retention and kills, for MINUTES=1 (SEED=)
	@scripts/deps build test
	@$(MAKE) --no-print-directory -j$(jobs) all
	@SLUICE_BUILD=$(out) SLUICE_PAST_SECONDS=$$(($(or $(MINUTES),1) * 60)) SLUICE_SEED=$(or $(SEED),$$(date +%s)) exec /usr/bin/python3 -m pytest -s tests/cluster/objects/past_test.py

chaos: ## real processes in network namespaces, faults from SEED= for MINUTES=1 (NODES=3 or 5; both by default; needs root)
	@scripts/deps build test
	@$(MAKE) --no-print-directory -j$(jobs) all tests
	@SLUICE_BUILD=$(out) exec tests/chaos/run --minutes $(or $(MINUTES),1) $(if $(NODES),--nodes $(NODES)) $(if $(SEED),--seed $(SEED)) $(ARGS)

.PHONY: site
site: ## all features together through faults, on new seeds for MINUTES= (SEED= replays one; needs root)
	@scripts/deps build test
	@$(MAKE) --no-print-directory -j$(jobs) all $(chaos_programs)
	@SLUICE_BUILD=$(out) exec tests/site/run $(if $(MINUTES),--minutes $(MINUTES)) $(if $(SEED),--seed $(SEED)) $(ARGS)

rdma-vm: ## the fabric on real verbs: a virtual machine with RDMA devices (NAME= one part)
	@scripts/deps build test
	@$(MAKE) --no-print-directory -j$(jobs) all units $(addprefix $(out)/,$(filter tests/rdma-vm/%,$(single)))
	@exec tests/rdma-vm/run $(out) $(NAME)

.PHONY: test-libraries
test-libraries: ## run Debian's torch in a sandboxed lambda and on time tensors (installs large packages; ARGS= for pytest)
	@scripts/deps build test libraries
	@$(MAKE) --no-print-directory -j$(jobs) all
	@SLUICE_BUILD=$(abspath $(out)) exec /usr/bin/python3 -m pytest -v $(ARGS) tests/cluster/lambdas/sandbox/suite_torch.py tests/cluster/integrations/python/suite_python_torch.py

.PHONY: test-deploy test-k8s
deploy_tests = SLUICE_BUILD=$(abspath $(out)) exec /usr/bin/python3 -m pytest -v -s --durations=0 $(ARGS)
test-deploy: ## build the image, run compose, and install the chart on a real API server (needs root; ARGS= for pytest)
	@scripts/deps build test deploy
	@$(MAKE) --no-print-directory -j$(jobs) all
	@$(deploy_tests) tests/deploy/test_chart_install.py tests/deploy/suite_compose.py

test-k8s: ## run the chart on real pods in a virtual machine (needs root and an idle machine; ARGS= for pytest)
	@scripts/deps build test deploy
	@$(deploy_tests) tests/deploy/suite_pods.py

demo: ## the farm: cameras, cows and lambdas on this machine
	@scripts/deps build demo
	@$(MAKE) --no-print-directory -j$(jobs) all
	@exec scripts/demo $(ARGS)

# The demos of examples/. Their environment sees Debian's torch.
.PHONY: demo-dairy demo-people detector test-demos
demos := $(abspath $(out))/demos
demo_python = PYTHONPATH=$(CURDIR)/examples:$(CURDIR)/python SLUICE_PROGRAM=$(abspath $(out))/sluice \
              ORT_DISABLE_TELEMETRY=1 HF_HUB_DISABLE_TELEMETRY=1 exec $(demos)/venv/bin/python
$(demos)/venv/complete: examples/requirements.txt examples/detect/requirements.txt
	$(call say,PIP,$<)/usr/bin/python3 -m venv --clear --system-site-packages $(@D) && $(@D)/bin/pip install --quiet -r $< && touch $@

demo-dairy: ## detect and recognize cattle with pretrained networks, and swap a model meanwhile (ARGS=--help)
demo-people: ## track the people in a video, and fit their trajectories (ARGS=--help)
demo-dairy demo-people: demo-%:
	@scripts/deps build vision $*
	@$(MAKE) --no-print-directory -j$(jobs) all $(demos)/venv/complete
	@$(demo_python) -m $*.demo --output $(demos)/$*.png $(ARGS)

detector: ## download the tutorial's pretrained detector, and export it to build/demos/detector.onnx
	@scripts/deps vision
	@$(MAKE) --no-print-directory $(demos)/venv/complete
	@$(demo_python) -m kit.models facebook/detr-resnet-50 $(demos)/detector.onnx

test-demos: ## run both demos with the pretrained networks, and check their results (ARGS= for pytest)
	@scripts/deps build test vision dairy people
	@$(MAKE) --no-print-directory -j$(jobs) all $(demos)/venv/complete
	@SLUICE_BUILD=$(abspath $(out)) $(demo_python) -m pytest -v $(ARGS) tests/cluster/docs/demos/suite_demos.py

fuzz_chosen = $(or $(FUZZ),$(fuzzers))
fuzz: ## run the fuzzers: MINUTES=60 in all, or SECONDS=10 each (FUZZ="name ..." picks some)
	@scripts/deps build test
	@$(MAKE) --no-print-directory -j$(jobs) MODE=fuzz $(addprefix $(BUILD)/fuzz/,$(fuzz_chosen))
	@exec tests/fuzz/run $(BUILD)/fuzz $(if $(MINUTES),$$(($(MINUTES) * 60 / $(words $(fuzz_chosen)))),$(or $(SECONDS),10)) $(fuzz_chosen)

fuzzers: $(addprefix $(out)/,$(fuzzers))
# The gateway is fuzzed in front of the store in memory of its unit tests.
$(out)/fuzz_http: $(patsubst %,$(out)/%.o,$(wildcard tests/unit/gateway/fakes/*.c))
$(out)/fuzz_layout: $(patsubst %,$(out)/cli/%.c.o,common/common common/show remote/layout)
$(out)/fuzz_mqtt: $(patsubst %,$(out)/cli/%.c.o,common/common common/show bridge/event_time bridge/payload bridge/topic)
$(out)/fuzz_camera: $(patsubst %,$(out)/%.c.o,cli/common/common cli/common/show cli/video/address $(addprefix video/,bitstream files/name_time rtsp/auth rtsp/message rtsp/rtp)) $(call objects,video/syntax)
$(out)/fuzz_operand: $(patsubst %,$(out)/cli/%.c.o,common/common common/show copy/operand)
$(out)/fuzz_table: $(patsubst %,$(out)/cli/%.c.o,common/common common/show bridge/event_time $(addprefix table/,cell read/column_type convert read/last_line likeness read/read_csv read/read_lines row_time read/split read/survey read/table write_csv)) $(call objects,cli/dates)
$(out)/sluice $(out)/fuzz_table: LDLIBS += -lcsv
$(out)/fuzz_site: $(patsubst %,$(out)/cli/%.c.o,common/common common/show apply/document apply/slips apply/source)
$(out)/sluice $(out)/fuzz_site: LDLIBS += -lyaml
$(out)/fuzz_scrub: $(out)/core/shard/scrub/message.c.o
$(out)/fuzz_options: $(out)/node/options.c.o
$(out)/fuzz_peer $(out)/fuzz_reference: $(out)/core/shard/replication/peer.c.o
# These archives would take a quarter of the build's time. A fuzzer names the objects that it needs from them.
unfuzzed := $(foreach d,node core/cluster core/shard core/consensus,$(call library,$(d)))
$(out)/fuzz_image: $(call objects,core/shard core/consensus)
$(foreach f,$(fuzz_sources),$(eval $(out)/$(basename $(notdir $(f))): $(out)/$(f).o))
$(addprefix $(out)/,$(fuzzers)): $(filter-out $(unfuzzed),$(libraries))
	$(call say,LINK,$@)$(subst -no-link,,$(link))
# CI saves a build by linking the fuzzers with the objects of MODE=asan. Only a fuzzer's own file then guides libFuzzer.
ifeq ($(MODE),asan)
$(out)/tests/fuzz/%.o: private CC := clang-22
$(out)/tests/fuzz/%.o: private whole_unions :=
$(out)/tests/fuzz/%.o: private CFLAGS += -fsanitize=fuzzer-no-link -Wno-error
$(out)/fuzz_%: LDLIBS += $(shell clang-22 -print-file-name=libclang_rt.fuzzer-$$(uname -m).a)
endif

format: ## bring every C file into shape
	@git ls-files '*.c' '*.h' '*.cc' '*.hpp' | xargs clang-format -i

clean: ## remove what was built
	rm -rf $(BUILD)

help: ## this list
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/  \1\t\2/p' $(MAKEFILE_LIST) | expand -t 16

-include $(shell find $(out) -path '$(out)/released*' -prune -o -type f -name '*.d' -print 2>/dev/null)
