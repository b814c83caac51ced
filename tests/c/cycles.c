/* A thousand times open, append, fetch, queue, close: neither memory nor descriptors grow. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <dirent.h>
#include <loglane.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#ifndef CYCLES
#define CYCLES 1000
#define WARM 200
#endif

static long resident_bytes(void) {
  long pages = 0, all = 0;
#ifdef __GLIBC__
  /* At times malloc keeps a freed block of 1 MiB, which is no leak. */
  malloc_trim(0);
#endif
  FILE *file = fopen("/proc/self/statm", "r");
  if (file == NULL || fscanf(file, "%ld %ld", &all, &pages) != 2) exit(3);
  fclose(file);
  return pages * sysconf(_SC_PAGESIZE);
}

static int descriptors(void) {
  int count = 0;
  DIR *dir = opendir("/proc/self/fd");
  if (dir == NULL) exit(3);
  while (readdir(dir) != NULL) count++;
  closedir(dir);
  return count;
}

static void ok(int32_t status, const char *what) {
  if (status != LOGLANE_OK) {
    fprintf(stderr, "%s: %s\n", what, loglane_status_text(status));
    exit(1);
  }
}

static void cycle(const char *dir, int number) {
  loglane_engine_options options;
  memset(&options, 0, sizeof options);
  options.struct_size = sizeof options;
  options.abi_version = LOGLANE_ABI_VERSION;
  options.dir = dir;
  options.shards = 1;
  options.flags = LOGLANE_NO_RESERVE | (number % 2 ? LOGLANE_HOST_DRIVEN : 0);
  loglane_engine engine;
  loglane_partition partition;
  loglane_queue queue;
  ok(loglane_engine_open(&options, &engine, NULL), "open");
  if (number == 0) ok(loglane_topic_create(engine, "t", 1, NULL), "create");
  ok(loglane_partition_open(engine, "t", 0, &partition, NULL), "partition");
  ok(loglane_queue_open(engine, NULL, &queue, NULL), "queue");
  int32_t fd;
  ok(loglane_queue_fd(queue, &fd, NULL), "fd");
  loglane_record_in record;
  memset(&record, 0, sizeof record);
  loglane_operation operations[2];
  memset(operations, 0, sizeof operations);
  operations[0].struct_size = operations[1].struct_size = sizeof operations[0];
  operations[0].kind = LOGLANE_OP_APPEND_RECORDS;
  operations[0].partition = operations[1].partition = partition;
  operations[0].data = &record;
  operations[0].length = 1;
  /* One that is under way when all is closed. */
  operations[1].kind = LOGLANE_OP_WAIT;
  operations[1].offset = 1 << 30;
  operations[1].timeout_ms = -1;
  size_t count;
  loglane_completion completion;
  ok(loglane_submit(queue, operations, 2, &count, NULL), "submit");
  ok(loglane_queue_drain(queue, &completion, 1, -1, &count, NULL), "drain");
  ok(completion.status, "append");
  loglane_lease lease;
  loglane_fetch_info info;
  loglane_list list;
  ok(loglane_fetch(partition, completion.base_offset, 1, 1, &lease, &info, NULL), "fetch");
  ok(loglane_leases(engine, &list, NULL), "leases");
  ok(loglane_list_release(list), "release");
  ok(loglane_lease_release(lease), "release");
  if (number % 3) ok(loglane_queue_close(queue, -1, NULL), "close");
  ok(loglane_partition_release(partition), "release");
  ok(loglane_engine_close(engine, NULL), "close");
#ifndef PLANTED_LEAK
  if (number % 3 == 0) ok(loglane_queue_close(queue, -1, NULL), "close");
#endif
}

int main(int argc, char **argv) {
  if (argc != 2) return 2;
  int fds = 0;
  long bytes = 0;
  for (int i = 0; i < CYCLES; i++) {
    if (i == WARM) {
      fds = descriptors();
      bytes = resident_bytes();
    }
    cycle(argv[1], i);
  }
  int more = descriptors() - fds;
  long grown = resident_bytes() - bytes;
  printf("%d cycles: %d descriptors and %ld KiB more\n", CYCLES - WARM, more, grown / 1024);
  /* 2 KiB a cycle would be 1.6 MiB. */
  return more <= 0 && grown < (1 << 20) ? 0 : 1;
}
