import { defineApp, entity } from 'troupe'

const counter = entity('counter', {
  state: 0,
  methods: {
    /** Takes 3 ms of CPU time. */
    work(self) {
      for (const end = performance.now() + 3; performance.now() < end;);
      return ++self.state
    },
    get: (self) => self.state,
  },
})

const page = entity('page', {
  state: { text: '', writes: 0 },
  methods: {
    fill(self, length: number) {
      self.state.text = self.id.padEnd(length, 'x')
      return ++self.state.writes
    },
  },
  queries: { length: (self) => self.state.text.length, writes: (self) => self.state.writes },
})

const board = entity('board', {
  state: { moves: 0, shapes: [] as object[] },
  methods: {
    /** 230 kB of small objects. */
    draw(self) {
      self.state.shapes = Array.from({ length: 4_000 }, (_, i) => ({
        id: `s${i}`,
        at: [i + 0.5, 2],
        tags: ['a'],
        style: {},
      }))
    },
    move: (self) => ++self.state.moves,
  },
  queries: { moves: (self) => self.state.moves },
})

export default defineApp({ name: 'overload', entities: { counter, page, board } })
