// The status page of the metrics port. It asks the other nodes for their reports when a request arrives, without
// blocking the loop. All requests of the next seconds share the result, so a flood of them adds no load to the cluster.
// Owned by Monitoring; loop thread.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "server/execution/services.h"
#include "server/metrics/http_server.h"

namespace tessera {

class PeerCall;
struct PeerAddress;
namespace status {
struct Member;
struct NodeReport;
struct Survey;
}  // namespace status

class StatusPage {
 public:
  enum class Format : uint8_t { kHtml, kText };

  StatusPage(EventLoop& loop, const Services& services);
  ~StatusPage();

  HttpServer::Response Get(Format format);

 private:
  struct Waiting {
    Format format;
    HttpServer::Respond respond;
  };

  void StartSurvey();
  status::NodeReport OwnReport(const std::string& info, const std::string& cluster_nodes) const;
  PeerAddress AddressOf(const status::Member& member) const;
  void Query(status::Member& member);
  void Publish();
  HttpServer::Response Page(Format format) const;

  EventLoop& loop_;
  const Services& services_;
  std::unique_ptr<status::Survey> survey_;  // null unless one is in progress
  std::string own_name_;
  std::vector<std::unique_ptr<PeerCall>> calls_;
  size_t calls_left_ = 0;
  std::vector<Waiting> waiting_;
  std::string html_, text_;
  int64_t fresh_until_ms_ = 0;
};

}  // namespace tessera
