// The two functions of glibc 2.36 that the libraries of the tarball call. See glibc.py.

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/random.h>

// This function cannot report an error, so it aborts, as that of glibc does.
void arc4random_buf(void* buffer, size_t size_bytes) {
  for (size_t done = 0; done < size_bytes;) {
    const ssize_t count = getrandom((char*)buffer + done, size_bytes - done, 0);
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) abort();
    done += (size_t)count;
  }
}

uint32_t arc4random(void) {
  uint32_t value;
  arc4random_buf(&value, sizeof value);
  return value;
}
