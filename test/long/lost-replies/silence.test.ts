/** A reply never arrives on a connection that stays open, at the oldest cluster version of each command. */

import { testEachReply } from './each-reply.ts'

describe('a command that waits in vain for any one reply', () => {
  testEachReply('nothing arrives', ({ since }) => since)
})
