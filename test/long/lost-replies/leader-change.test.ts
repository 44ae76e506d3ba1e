/** The leader crashes as a reply to a command is lost. */

import { newestVersion } from '../../../src/model/version.ts'
import { testEachReply } from './each-reply.ts'

describe('a command that loses any one reply in a change of leader', () => {
  testEachReply('the leader changes', () => newestVersion)
})
