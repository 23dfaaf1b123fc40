// The node's capacity, and the metrics of tiering-dir, which are absent without that option.
#include "server/clients/clients.h"
#include "server/memory/tiering/tiering.h"
#include "server/metrics/metrics_rows.h"
#include "server/replication/dataset_fill.h"

namespace tessera::metrics {
namespace {

template <auto Member>
Value OfTiering(Source s) {
  return s.services.tiering != nullptr ? Uint(s.services.tiering->figures().*Member) : Value(kAbsent);
}

Value TieringStatus(Source s) {
  constexpr const char* kNames[] = {"ok", "full", "failing", "hanging"};
  if (s.services.tiering == nullptr) return kAbsent;
  const Tiering::Figures figures = s.services.tiering->figures();
  const char* name = kNames[static_cast<size_t>(figures.status)];
  return Status{figures.is_disk_ok(), name, name};
}

Value ClientsWaitingForValues(Source s) {
  if (s.services.tiering == nullptr) return kAbsent;
  return Uint(s.services.clients.held().Count(Obstacle::Reason::kValues));
}

constexpr MetricRow kTiering[] = {
    {"data_bytes",
     kGauge,
     [](Source s) { return Uint(MeasureFill(s.services).bytes); },
     {"data_bytes", "Size of the data in memory and in tiering-dir."}},
    {"data_capacity_bytes",
     kGauge,
     [](Source s) { return Uint(MeasureFill(s.services).capacity_bytes); },
     {"data_capacity_bytes",
      "Estimated size at which such data causes evictions or refused writes. 0 without a limit."}},
    {"tiering_status", kText, TieringStatus, {"tiering_disk_ok", "0 while the disk of tiering-dir fails or hangs."}},
    {"tiering_waiting_clients",
     kGauge,
     ClientsWaitingForValues,
     {"tiering_waiting_clients", "Clients that wait for the disk of tiering-dir."}},
    {"tiering_values",
     kGauge,
     OfTiering<&Tiering::Figures::values>,
     {"tiering_values", "Keys whose value is on disk."}},
    {"tiering_value_bytes",
     kGauge,
     OfTiering<&Tiering::Figures::value_bytes>,
     {"tiering_value_bytes", "Bytes that those values take on disk."}},
    {"tiering_capacity_bytes",
     kGauge,
     OfTiering<&Tiering::Figures::capacity_bytes>,
     {"tiering_capacity_bytes", "The most that values may take."}},
    {"tiering_file_bytes",
     kGauge,
     OfTiering<&Tiering::Figures::file_bytes>,
     {"tiering_file_bytes", "Disk space in use, with dead records."}},
    {"tiering_buffer_bytes",
     kGauge,
     OfTiering<&Tiering::Figures::buffer_bytes>,
     {"tiering_buffer_bytes", "Memory of values on their way to or from the disk."}},
    {"tiering_damaged_records",
     kGauge,
     OfTiering<&Tiering::Figures::damaged_records>,
     {"tiering_damaged_records", "Live records whose last read has failed."}},
    {"tiering_reads",
     kCounter,
     OfTiering<&Tiering::Figures::reads>,
     {"tiering_reads_total", "Reads of records from the disk."}},
    {"tiering_blocking_reads",
     kCounter,
     OfTiering<&Tiering::Figures::blocking_reads>,
     {"tiering_blocking_reads_total", "Reads for which all clients had to wait."}},
    {"tiering_read_bytes",
     kCounter,
     OfTiering<&Tiering::Figures::read_bytes>,
     {"tiering_read_bytes_total", "Bytes that the reads of records have transferred."}},
    {"tiering_fetched_values",
     kCounter,
     OfTiering<&Tiering::Figures::fetched_values>,
     {"tiering_fetched_values_total", "Times that a command has used a value on disk."}},
    {"tiering_stored_bytes",
     kCounter,
     OfTiering<&Tiering::Figures::stored_bytes>,
     {"tiering_stored_bytes_total", "Bytes of values that were moved to the disk."}},
    {"tiering_written_bytes",
     kCounter,
     OfTiering<&Tiering::Figures::written_bytes>,
     {"tiering_written_bytes_total", "Bytes written, with headers and the cleaning of segments."}},
    {"tiering_errors",
     kCounter,
     OfTiering<&Tiering::Figures::errors>,
     {"tiering_errors_total", "Failed reads and writes."}},
};

}  // namespace

constinit const std::span<const MetricRow> kTieringRows = kTiering;

}  // namespace tessera::metrics
