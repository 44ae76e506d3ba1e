/** The rows of the health code table about the floating address. */

const check =
  '`holdfast address show` names the holder and the problem of each machine. There, read `journalctl -u holdfast-address`.'
const rest = { verify: '`holdfast address show` names one holder and no problem.', undo: 'Nothing to undo.' } as const

export const addressCodes = {
  ADDRESS_NO_HOLDER: {
    meaning: 'No machine has the floating address, so its clients get no answer. The data is not affected.',
    check,
    act: 'Repair what the message names. Until then, clients can use the address of any server. Do not add the address to an interface by hand.',
    ...rest,
    page: 'address.md#problems',
  },
  ADDRESS_SEVERAL_HOLDERS: {
    meaning:
      'Several machines have the floating address. A connection breaks when its client changes between them. The data is not affected.',
    check,
    act: 'Allow VRRP (IP protocol 112) between the servers in each firewall. If it is allowed, run `sudo systemctl restart holdfast-address` on the machines named, one at a time.',
    ...rest,
    page: 'address.md#firewalls',
  },
  ADDRESS_AT_RISK: {
    meaning: 'A server cannot take over the floating address, or cannot do so without failed requests.',
    check,
    act: 'Repair what the message names. The server needs no restart.',
    ...rest,
    page: 'address.md#problems',
  },
} as const
