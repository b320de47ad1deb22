import { eachEndOnce, inOrder, LINK_WORLD } from '../simulation/link-stories.ts'
import { type AcceptanceTest, grouped, played } from './acceptance-test.ts'
import { playSeed } from './play-seed.ts'

/** What links promise, with links that break all the time. */
export const linkTests: readonly AcceptanceTest[] = [
  played({
    name: 'remote-order',
    proves:
      '10,000,000 messages over links that break several times a second are never reordered or duplicated, and are lost only at a break.',
    minutes: 10,
    parts: 1_000,
    play: async (seed) => {
      let figures = { messages: 0, broken: 0 }
      await playSeed(
        seed,
        LINK_WORLD,
        inOrder(1_666, (all) => (figures = all)),
      )
      return figures
    },
    figure: ({ messages, broken }) =>
      `${grouped(messages)} messages over links that broke ${grouped(broken)} times, all in order`,
  }),
  played({
    name: 'watches',
    proves:
      '100,000 watched actors stop while links break. Each termination is delivered once, after all messages of its actor.',
    minutes: 5,
    parts: 1_000,
    play: async (seed) => {
      await playSeed(seed, LINK_WORLD, eachEndOnce(100))
      return { ends: 100 }
    },
    figure: ({ ends }) => `${grouped(ends)} terminations, each delivered once and last`,
  }),
]
