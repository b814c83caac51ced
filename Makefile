# The words that people and CI use. `make` alone lists them.
SHELL := /bin/bash
.DEFAULT_GOAL := help
CARGO ?= cargo
# Where cargo puts what it builds.
BUILT = $(or $(CARGO_TARGET_DIR),$(CARGO_BUILD_TARGET_DIR),target)

help: ## list these words
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## /  make \1\t/' | expand -t 22

demo: ## store a text corpus durably in 1,000 partitions, read it back by sendfile, and compare (INPUT=path)
	@CARGO="$(CARGO)" tests/demo.sh

PLOT_SECONDS ?= 5
plot: ## measure and draw docs/img/throughput.svg and fanout.svg (run it on a quiet machine)
	$(CARGO) build --release --quiet -p loglane-cli -p loglane-tests
	@mkdir -p docs/img target
	@set -e; l="$(BUILT)/release/loglane bench"; s="--seconds $(PLOT_SECONDS) --json"; \
	{ $$l append $$s; $$l append --partitions 1000 $$s; $$l fetch $$s; \
	  $$l fetch --mode splice $$s; $$l fetch --mode copy $$s; } | tee target/plot.jsonl
	@$(BUILT)/release/plot bars <target/plot.jsonl >docs/img/throughput.svg
	@$(BUILT)/release/loglane bench durable-fanout --seconds $(PLOT_SECONDS) --json | tee target/fanout.jsonl
	@$(BUILT)/release/plot fanout <target/fanout.jsonl >docs/img/fanout.svg

plot-durable: ## a minute of durable appends and restarts of up to 16 GB, drawn into target/ (needs 40 GB and 10 minutes)
	$(CARGO) build --release --quiet -p loglane-cli -p loglane-tests
	@mkdir -p target
	@set -eo pipefail; l="$(BUILT)/release/loglane bench --quiet"; \
	$$l append --class durable --in-flight 16 --seconds 60 --json | tee target/seconds.jsonl; \
	for run in "1G 1" "4G 1" "16G 1" "4G 1000" "4G 20000"; do set -- $$run; \
	  $$l restart --bytes $$1 --partitions $$2 --json; done | tee target/restart.jsonl
	@$(BUILT)/release/plot seconds <target/seconds.jsonl >target/durable.svg
	@$(BUILT)/release/plot restart <target/restart.jsonl >target/restart.svg

SEGMENT_BYTES ?= 134217728
bench-compaction: ## 1 GB with 10 % live keys, compacted by Kafka's Cleaner and by this, in turn; then appends beside it
	$(CARGO) build --release --quiet -p loglane-cli
	@$(BUILT)/release/loglane bench --quiet compaction --segment-bytes $(SEGMENT_BYTES) --beside "tests/kafka/run.sh \
		clean-loop 134217728 cleanup.policy=compact min.cleanable.dirty.ratio=0 segment.bytes=$(SEGMENT_BYTES)"

ROUND_SECONDS ?= 0.25
bench-peers: ## this, Kafka's log, Aeron Archive, raft-engine and others on the same work, in turns (20 minutes; benches/compare)
	@CARGO="$(CARGO)" benches/compare/run.sh --seconds $(ROUND_SECONDS)

bench-hot: ## time the functions that run for each append and each fetch (criterion)
	cd benches/hot && CARGO_TARGET_DIR=../../target/hot $(CARGO) bench --bench times

instructions: ## count the instructions of these functions against their limits: no neighbour changes them (x86_64, valgrind)
	@CARGO="$(CARGO)" tests/instructions.sh

flame: ## draw where the time of an append and of a fetch goes, to docs/img (perf)
	@CARGO="$(CARGO)" benches/flame.sh

test: ## every guarantee, with what each stage took (ONLY="go java": these stages)
	@tests/stages.sh tests/stages.list

test-all: ## `make test`, and what takes longer: before a release
	@LIMIT=$${LIMIT:-1440} tests/stages.sh tests/stages.list tests/stages-all.list

check: ## formatting, lints and docs, warnings denied
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets --quiet -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --no-deps --quiet

unit: ## unit tests, guarantees, the real Kafka (says what it skips without Java 17+ and Maven)
	$(CARGO) test --workspace --no-fail-fast

bindings: go java ## build and test the bindings of other languages

go: ## build and test the Go binding under the race detector (skips with a message without Go)
	@bindings/go/test.sh

KILLS ?= 1000
STORE ?= loglane
raft-crash: ## kill writers of a Raft log KILLS times, and leaders of a cluster (STORE=raft-wal, raft-boltdb: others' logs)
	@bindings/go/generate.sh
	cd bindings/go/raftstore/compare && go test -count=1 -timeout 0 -v -run Writer -store $(STORE) -kills $(KILLS)
	cd bindings/go/raftstore/compare && go test -count=1 -timeout 0 -v -run Cluster -store $(STORE) \
		-kills $$(($(KILLS) / 50 + 1))

raft-bench: ## hashicorp/raft's own benchmarks on this, raft-wal and raft-boltdb in turn (run it on a quiet machine)
	@bindings/go/generate.sh
	@cd bindings/go/raftstore/compare && go run ./bench

java: ## build and test the Java binding (skips with a message without a JDK 22+ and Maven)
	@CARGO="$(CARGO)" bindings/java/build.sh verify

loom: ## every interleaving of the lock-free parts, with a planted bug for each guard
	$(CARGO) test -p loglane-loom

FUZZ_SECONDS ?= 10
fuzz-slice: ## fuzz each decoder for FUZZ_SECONDS (needs a nightly toolchain)
	@tests/fuzz.sh $(FUZZ_SECONDS)

fuzz: ## fuzz each decoder for ten minutes
	@tests/fuzz.sh 600

CRASHES ?= 1000000
LIVES ?= 100000
sim: ## a million simulated crashes, every fault at every I/O, planted bugs (SEED=n runs one life again)
	LOGLANE_SIM_CRASHES=$(CRASHES) LOGLANE_SIM_LIVES=$(LIVES) $(CARGO) test --release -p loglane --lib -- --nocapture sim:: inspect::tests

sim-cluster: ## LIVES simulated lives of three real brokers under faults, and planted bugs (SEED=n runs one life again)
	LOGLANE_SIM_LIVES=$(LIVES) $(CARGO) test --profile sim -p loglane-broker --lib -- --nocapture $(if $(SEED),sim::tests::no_life,sim::)

REQUESTS ?= 10000
requests: ## send a single broker and a member of a cluster REQUESTS random requests of each API and version (APIS=0,3: of these; SEED=n: others)
	$(CARGO) build --release --quiet -p loglane-cli -p loglane-tests --bin loglane --test requests
	REQUESTS=$(REQUESTS) $(CARGO) test --release -p loglane-cli -p loglane-tests --test requests -- --nocapture --test-threads 1 any_request

CUTS_EXT4 ?= 10000
CUTS_XFS ?= 1000
CUTS_VOLATILE ?= 500
CUTS_SERVE ?= 500
crash: ## cut the power under a running engine and broker, thousands of times (root; skips with a message otherwise)
	@CARGO="$(CARGO)" CUTS_EXT4=$(CUTS_EXT4) CUTS_XFS=$(CUTS_XFS) CUTS_VOLATILE=$(CUTS_VOLATILE) \
		CUTS_SERVE=$(CUTS_SERVE) tests/crash.sh

header: ## write include/loglane.h, bindings/abi.json and docs/REFERENCE.md anew from the documented Rust
	UPDATE_HEADER=1 $(CARGO) test -p loglane-ffi --lib --test header
	UPDATE_HEADER=1 $(CARGO) test -p loglane-tests --test reference

serve: ## a broker for Kafka's clients on 127.0.0.1:9092, until Ctrl-C (docs/SERVE.md; PORT=n DIR=folder)
	$(CARGO) run --profile quick --quiet -p loglane-cli -- --dir $(or $(DIR),target/serve) serve \
		--listen 127.0.0.1:$(or $(PORT),9092)

cluster: ## three such brokers and a controller of Apache Kafka, until Ctrl-C (docs/CLUSTER.md; PORT=n; Java 22+, Maven)
	$(CARGO) build --profile quick --quiet -p loglane-cli
	@PROGRAM=$(BUILT)/quick/loglane tests/cluster/run.sh try

KAFKA_JARS = $(foreach jar,kafka-clients kafka-group-coordinator kafka-share-coordinator kafka-transaction-coordinator kafka-metadata,$(jar)/4.4.0/$(jar)-4.4.0.jar)
protocol: ## write protocol/src/messages anew from protocol/messages.list and Kafka's definitions (Maven, Python 3)
	@cd ~/.m2/repository/org/apache/kafka 2>/dev/null && ls $(KAFKA_JARS) >/dev/null 2>&1 || for jar in $(KAFKA_JARS); do \
		mvn -q dependency:get -Dtransitive=false -Dartifact=org.apache.kafka:$${jar%%/*}:4.4.0; done
	@protocol/generate.py $(addprefix ~/.m2/repository/org/apache/kafka/,$(KAFKA_JARS))

kafka-names: ## write broker/src/configs/kafka.tsv anew from the settings and records of a Kafka (LIBS=its folder of jars; a JDK)
	java -cp '$(LIBS)/*' broker/tests/kafka/Names.java > broker/src/configs/kafka.tsv.new
	@mv broker/src/configs/kafka.tsv.new broker/src/configs/kafka.tsv

VERSION = $(shell sed -nE 's/^version = "(.*)"/\1/p' Cargo.toml)
HOST = $(shell rustc -vV | sed -n 's/^host: //p')
static: ## the program as one file that needs no library: target/static/loglane (packages/Containerfile)
	RUSTFLAGS='-C target-feature=+crt-static' $(CARGO) build --release --quiet -p loglane-cli --target $(HOST)
	@install -D $(BUILT)/$(HOST)/release/loglane target/static/loglane

image: static ## a container image, without Docker: target/static/loglane-image.tar (docker load -i, podman load -i)
	@packages/image.sh target/static/loglane $(shell uname -m) $(VERSION) target/static/loglane-image.tar

kafka-agent: ## deprecated: the agent that has an unmodified Kafka 4.3.1 store through Loglane (Java 22+, Maven)
	$(CARGO) build --release --quiet -p loglane-ffi
	@bindings/java/kafka/build.sh

kafka: kafka-agent ## Kafka 4.3.1 on Loglane: one broker on 127.0.0.1:9092, until Ctrl-C (bindings/java/kafka/README.md; PORT=n SET="property=value ...")
	@tests/kafka/cluster.sh run 1

kafka-cluster: kafka-agent ## the same with three brokers, from port 9092 on
	@tests/kafka/cluster.sh run 3

kafka-test: kafka-agent ## killed leaders, power cuts and other clients against it: twelve minutes (power cuts need root)
	@bindings/java/kafka/test.sh

PREFIX ?= /usr/local
install-c: ## build the C library and put header, .so, .a and .pc below PREFIX (DESTDIR=staging folder)
	$(CARGO) build --release --quiet -p loglane-ffi
	@packages/install-c.sh $(BUILT)/release $(PREFIX) $(DESTDIR)

dist-go: ## the Go module for this machine, with the library in it, and how to use it (Python 3)
	@CARGO="$(CARGO)" packages/build.sh --host --no-try go

dist-java: ## the jar for this machine, with the library in it, and how to use it (Java 22+, Maven)
	@CARGO="$(CARGO)" packages/build.sh --host --no-try jar

dist-c: ## the C package for this machine, and how to use it
	@CARGO="$(CARGO)" packages/build.sh --host --no-try c

dist: ## all packages, for x86_64 and aarch64, glibc and musl, each tried in an empty folder (packages/README.md)
	@CARGO="$(CARGO)" packages/build.sh

docs: ## the documentation of all languages as one static site: target/site/index.html
	@CARGO="$(CARGO)" docs/site/build.sh

clean: ## remove what was built
	rm -rf target .cache fuzz/target

.PHONY: help demo serve cluster protocol kafka-names static image plot plot-durable bench-compaction bench-peers bench-hot instructions flame test test-all check unit bindings go java raft-crash raft-bench \
	kafka-agent kafka kafka-cluster kafka-test loom fuzz-slice fuzz sim sim-cluster requests crash header install-c dist-go dist-java dist-c dist docs clean
