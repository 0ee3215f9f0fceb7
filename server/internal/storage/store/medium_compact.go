package store

import "slices"

// Compaction empties medium pages in aligned groups. Emptying single pages would gain little, because the blocks that
// cross their borders leave holes in both neighbors.

const (
	groupPages  = 16 // pages per group; a multiple of any OS page
	groupLevels = 32 // fill levels by which groups are ranked; a group at the top level is left as it is

	markDivisor = 8 // a run marks at most about 1/8 of a shard's pages
)

// mediumExcess returns how many pages the gaps between medium blocks add up to.
func (p *pool) mediumExcess() int {
	pages, units := p.mediumUse(p.pages)
	return max(0, pages-p.roundToOSPages((units+pageUnits-1)/pageUnits))
}

// mediumUse returns how many of pages are medium pages or stranded beside one, and the units in use in them.
func (p *pool) mediumUse(pages []page) (n, units int) {
	for osPage := range slices.Chunk(pages, p.pagesPerOSPage()) {
		medium, free := 0, 0
		for i := range osPage {
			if pg := &osPage[i]; pg.class == mediumPage {
				medium++
				units += int(pg.used)
			} else if pg.state == pageFree {
				free++
			}
		}
		if medium > 0 {
			n += medium + free
		}
	}
	return n, units
}

// eachGroup calls fn with every group that has medium pages, their number, and their fill level.
func (p *pool) eachGroup(fn func(group []page, pages, level int)) {
	for first := 0; first < len(p.pages); first += groupPages {
		group := p.pages[first:min(first+groupPages, len(p.pages))]
		if n, units := p.mediumUse(group); n > 0 {
			fn(group, n, (units-1)*groupLevels/(n*pageUnits))
		}
	}
}

// markMedium marks about want medium pages in the emptiest groups, and reports whether it marked any. The holes of the
// other groups may be too short for the blocks that move, so a run can briefly take as many new pages. It
// therefore marks few enough to keep resident memory nearly level, and to be able to finish in a nearly full arena.
func (p *pool) markMedium(want int) (found bool) {
	want = min(want, p.nUsed/markDivisor+1, p.freePages()/2)
	var levels [groupLevels]int
	p.eachGroup(func(_ []page, pages, level int) { levels[level] += pages })
	last := 0 // groups below this level are marked, and want pages at it
	for ; last < groupLevels-2 && want > levels[last]; last++ {
		want -= levels[last]
	}
	p.eachGroup(func(group []page, pages, level int) {
		if level > last || level == last && want <= 0 {
			return
		}
		if level == last {
			want -= pages
		}
		for i := range group {
			if group[i].class == mediumPage {
				group[i].state, found = pageMarked, true
			}
		}
	})
	return found
}
