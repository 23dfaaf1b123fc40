// The part of a SessionLink that HELLO's option DATAPORT needs. Only a link with a socket of its own has it.
#pragma once

namespace tessera {

class PortSwitch {
 public:
  // After this command's reply, the session ends, and the data port admits the socket as a new client.
  virtual void SwitchToDataPort() = 0;

 protected:
  ~PortSwitch() = default;
};

}  // namespace tessera
