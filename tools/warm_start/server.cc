// Turns a program into a server of its own copies. broker.py loads this library before it
// (LD_PRELOAD). The program then stops just before main(), with all libraries ready, and receives
// the connections of clients on standard input. For each it makes a copy of itself (fork), which
// goes on into main() as if the client had executed the program. A copy is killed when its client
// is.
//
// With the text of interpreter.py in STARLING_WARM_PYTHON, the server first imports torch.
#include <dlfcn.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tools/warm_start/request.h"

namespace warm_start {
namespace {

using Main = int (*)(int, char**, char**);

Main program_main;

template <typename Function>
Function* InProgram(const char* symbol) {
  return reinterpret_cast<Function*>(dlsym(RTLD_DEFAULT, symbol));
}

// Does nothing unless the program has started an interpreter.
void RunIfPython(const char* code) {
  const auto has_started = InProgram<int()>("Py_IsInitialized");
  if (has_started == nullptr || has_started() == 0) return;
  const int state = InProgram<int()>("PyGILState_Ensure")();
  if (InProgram<int(const char*, void*)>("PyRun_SimpleStringFlags")(code, nullptr) != 0) {
    std::abort();
  }
  InProgram<void(int)>("PyGILState_Release")(state);
}

void StartPython() {
  const char* const code = std::getenv("STARLING_WARM_PYTHON");
  // starling::WarmUpPython(), which //experiments:starling exports.
  const auto warm_up = InProgram<void()>("_ZN8starling12WarmUpPythonEv");
  if (code == nullptr || warm_up == nullptr) return;
  warm_up();
  RunIfPython(code);
}

// Returns the files that come with a message; none if the socket is closed.
std::vector<int> Receive(int socket, InheritanceMessage* message) {
  if (recvmsg(socket, &message->header, 0) <= 0) return {};
  cmsghdr* const control = CMSG_FIRSTHDR(&message->header);
  if (control == nullptr) return {};
  std::vector<int> files((control->cmsg_len - CMSG_LEN(0)) / sizeof(int));
  std::memcpy(files.data(), CMSG_DATA(control), files.size() * sizeof(int));
  return files;
}

struct Request {
  std::string words;
  Inheritance inheritance;
  std::vector<int> files;
};

std::optional<Request> ReceiveRequest(int client) {
  const ssize_t size = recv(client, nullptr, 0, MSG_PEEK | MSG_TRUNC);
  if (size <= 0) return std::nullopt;
  Request request{std::string(size, '\0'), {}, {}};
  if (recv(client, request.words.data(), size, 0) != size) return std::nullopt;
  InheritanceMessage message;
  request.files = Receive(client, &message);
  if (request.files.empty()) return std::nullopt;
  request.inheritance = message.inheritance;
  return request;
}

void Inherit(const Inheritance& inheritance, std::vector<int> files) {
  // One may have the number that another is to get.
  for (int& file : files) {
    const int moved = fcntl(file, F_DUPFD, kFileNumbers);
    close(file);
    file = moved;
  }
  for (size_t i = 0; i < files.size(); ++i) {
    if (dup2(files[i], inheritance.file_numbers[i]) < 0) std::abort();
    close(files[i]);
  }
  sched_setaffinity(0, sizeof(inheritance.cores), &inheritance.cores);
  for (int number = 1; number < NSIG; ++number) {
    signal(number, sigismember(&inheritance.ignored, number) == 1 ? SIG_IGN : SIG_DFL);
  }
  sigprocmask(SIG_SETMASK, &inheritance.blocked, nullptr);
}

// Becomes the program that the request describes.
[[noreturn]] void Become(Request& request) {
  Inherit(request.inheritance, request.files);
  std::vector<char*> words;
  std::string& text = request.words;
  for (size_t begin = 0; begin < text.size(); begin += std::strlen(&text[begin]) + 1) {
    words.push_back(&text[begin]);
  }
  if (chdir(words[0]) != 0) std::abort();
  const int count = std::stoi(words[1]);
  std::vector<char*> arguments(words.begin() + 2, words.begin() + 2 + count);
  arguments.push_back(nullptr);
  clearenv();
  for (size_t i = 2 + count; i < words.size(); ++i) putenv(words[i]);
  RunIfPython("begin_copy()");
  // What main() leaves to be done at exit comes before this. The destructors of libraries, which
  // take a quarter of a second with LibTorch, would come after it.
  on_exit(
      [](int status, void*) {
        std::fflush(nullptr);
        _exit(status);
      },
      nullptr);
  std::exit(program_main(count, arguments.data(), environ));
}

class Server {
 public:
  // Serves until the broker ends.
  void Run() {
    sigset_t signals;
    sigfillset(&signals);
    sigprocmask(SIG_SETMASK, &signals, nullptr);  // until a copy has its client's mask
    sigemptyset(&signals);
    sigaddset(&signals, SIGCHLD);
    ended_ = signalfd(-1, &signals, 0);
    while (HandleEvent()) {
    }
    for (const auto& [copy, client] : clients_) kill(copy, SIGKILL);
    while (wait(nullptr) > 0) {
    }
  }

 private:
  bool HandleEvent() {
    std::vector<pollfd> watched = {{STDIN_FILENO, POLLIN, 0}, {ended_, POLLIN, 0}};
    for (const auto& [copy, client] : clients_) watched.push_back({client, POLLIN, 0});
    poll(watched.data(), watched.size(), -1);
    size_t place = 2;
    for (auto& [copy, client] : clients_) {
      if (watched[place++].revents != 0) PassSignalOn(copy, &client);
    }
    if (watched[1].revents != 0) ReportEnds();
    if (watched[0].revents == 0) return true;
    InheritanceMessage message;
    const std::vector<int> client = Receive(STDIN_FILENO, &message);
    if (!client.empty()) StartCopy(client[0]);
    return !client.empty();
  }

  void StartCopy(int client) {
    std::optional<Request> request = ReceiveRequest(client);
    const pid_t copy = request ? fork() : -1;
    if (copy == 0) {
      for (const auto& [other, connection] : clients_) close(connection);
      for (const int own : {client, ended_, STDIN_FILENO}) close(own);
      Become(*request);
    }
    if (request) {
      for (const int file : request->files) close(file);
    }
    if (copy < 0) {
      close(client);
    } else {
      clients_[copy] = client;
    }
  }

  static void PassSignalOn(pid_t copy, int* client) {
    int number = SIGKILL;
    if (recv(*client, &number, sizeof(number), 0) <= 0) {
      close(*client);
      *client = -1;
    }
    kill(copy, number);
  }

  void ReportEnds() {
    signalfd_siginfo one_or_more;
    if (read(ended_, &one_or_more, sizeof(one_or_more)) <= 0) return;
    int status = 0;
    for (pid_t copy = 0; (copy = waitpid(-1, &status, WNOHANG)) > 0;) {
      const auto found = clients_.find(copy);
      if (found == clients_.end()) continue;
      send(found->second, &status, sizeof(status), MSG_NOSIGNAL);
      close(found->second);
      clients_.erase(found);
    }
  }

  int ended_ = -1;                // readable when a copy has ended
  std::map<pid_t, int> clients_;  // by copy; -1 for a client that is gone
};

int Serve(int /*argc*/, char** /*argv*/, char** /*environment*/) {
  unsetenv("LD_PRELOAD");  // The search for a Python starts programs.
  StartPython();
  Server().Run();
  _exit(0);
}

}  // namespace
}  // namespace warm_start

// The C library's function that calls main(). All libraries are ready when a program calls it.
extern "C" int __libc_start_main(warm_start::Main main, int argc, char** argv, void (*init)(),
                                 void (*fini)(), void (*loader_fini)(), void* stack_end) {
  warm_start::program_main = main;
  const auto next =
      reinterpret_cast<decltype(&__libc_start_main)>(dlsym(RTLD_NEXT, "__libc_start_main"));
  return next(warm_start::Serve, argc, argv, init, fini, loader_fini, stack_end);
}
