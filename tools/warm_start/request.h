// What client.cc and server.cc say to each other, over a socket of type SOCK_SEQPACKET.
//
// The client sends two messages. The first has the working directory, the number of arguments, the
// arguments and the environment, each ended by a zero byte; broker.py reads it too. The second is
// an Inheritance, and comes with the client's open files. After that each int from the client is a
// signal for the copy. The server's only answer is the copy's status, an int as from waitpid().
#ifndef TOOLS_WARM_START_REQUEST_H_
#define TOOLS_WARM_START_REQUEST_H_

#include <sched.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/uio.h>

namespace warm_start {

constexpr int kMostFiles = 64;
constexpr int kFileNumbers = 512;  // Files with higher numbers are not inherited.

// What else a program gets from the process that executes it.
struct Inheritance {
  sigset_t blocked, ignored;
  cpu_set_t cores;
  int file_count;
  int file_numbers[kMostFiles];
};

// The second message, for sendmsg() and recvmsg().
struct InheritanceMessage {
  InheritanceMessage() {
    header.msg_iov = &body;
    header.msg_iovlen = 1;
    header.msg_control = control;
    header.msg_controllen = sizeof(control);
  }
  InheritanceMessage(const InheritanceMessage&) = delete;
  InheritanceMessage& operator=(const InheritanceMessage&) = delete;

  Inheritance inheritance{};
  iovec body{&inheritance, sizeof(inheritance)};
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int) * kMostFiles)] = {};
  msghdr header{};
};

}  // namespace warm_start

#endif  // TOOLS_WARM_START_REQUEST_H_
