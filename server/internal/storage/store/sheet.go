package store

// Sheets.
//
// Some systems have pages of 64 KB, which hold four pages of a pool. Memory can only be given back in whole pages of the
// system. So there a pool takes its pages from the system by the sheet, and returns them the same way. A sheet is as many
// pages as lie in one page of the system. On other systems a sheet is one page, no page is ever loose, and the code here
// does nothing.
//
// If all pages of a sheet are free, they are in the chain of dirty or of clean pages together, where the first one stands
// for all. If some pages of a sheet are in use, its free pages take memory too. They are loose, and are used next, for
// blocks of any class.
//
// Compaction by size classes leaves loose pages. So a second run empties the sheets that have the fewest pages in use, and
// moves their contents into loose pages of the others. Loose pages of a sheet that is to become empty must not be used, so
// they are marked and are in no chain.

// sheetPages is how many pages a sheet has: a power of two.
func (p *pool) sheetPages() int { return max(1, p.maps.page/pageSize) }

// wholeSheets is the least number of pages in whole sheets that is at least n.
func (p *pool) wholeSheets(n int) int { return (n + p.sheetPages() - 1) &^ (p.sheetPages() - 1) }

// open makes the other pages of a free sheet the next ones to be used; the first page is taken now. It returns how many
// pages the sheet has.
func (p *pool) open(first uint32) int {
	n := p.sheetPages()
	p.addLoose(int(first)+1, int(first)+n)
	return n
}

// addLoose has the pages from..to-1 used next, the lowest first.
func (p *pool) addLoose(from, to int) {
	for n := to - 1; n >= from; n-- {
		p.link(&p.loose, uint32(n))
		p.nLoose++
	}
}

// spread is release where a sheet has several pages: this one has just become free, and was marked or not.
func (p *pool) spread(n uint32, marked bool) {
	size := uint32(p.sheetPages())
	first := n &^ (size - 1)
	sheet := p.pages[first : first+size]
	p.nLoose++
	for i := range sheet {
		if sheet[i].state == pageFree || sheet[i].held() {
			continue
		}
		if marked {
			p.pages[n].state = pageMarked
		} else {
			p.link(&p.loose, n)
		}
		return
	}
	for i := range size {
		if at := first + i; at != n && !p.pages[at].held() {
			p.unlink(&p.loose, at)
		}
		sheet[i] = page{state: pageFree}
	}
	p.nLoose -= int(size)
	p.link(&p.dirty, first)
	p.nDirty += int(size)
}

// held reports whether a page is free but must not be used until its sheet is empty or the run ends.
func (pg *page) held() bool { return pg.state == pageMarked && pg.used == 0 }

// markSheets marks the pages of sheets that can be emptied into the loose pages of others, if it pays, and reports whether there are any.
func (p *pool) markSheets() bool {
	size := p.sheetPages()
	left := p.nLoose / size // sheets: each of them takes its own loose pages away, and needs one for each other page that it has
	if n := left * size; n < compactMin || n < p.nUsed/compactShare {
		return false
	}
	found := false
	for used := 1; used < size; used++ { // the emptiest first
		for first := 0; first < len(p.pages) && left > 0; first += size {
			if p.usedOf(first, size) == used {
				p.markSheet(first, size)
				left--
				found = true
			}
		}
	}
	return found
}

// usedOf is how many pages of a sheet are in use: 0 if it cannot be emptied, or is to be.
func (p *pool) usedOf(first, size int) (n int) {
	for i := range size {
		switch p.pages[first+i].state {
		case pageUsed:
			n++
		case pageMarked, pageRun:
			return 0
		}
	}
	return n
}

func (p *pool) markSheet(first, size int) {
	for n := uint32(first); n < uint32(first+size); n++ {
		switch pg := &p.pages[n]; {
		case pg.state == pageFree:
			p.unlink(&p.loose, n)
		case pg.used < classes.blocks[pg.class]:
			p.unlink(&p.partial[pg.class], n)
		}
		p.pages[n].state = pageMarked
	}
}
