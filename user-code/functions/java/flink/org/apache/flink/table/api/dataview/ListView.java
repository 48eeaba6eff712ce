package org.apache.flink.table.api.dataview;

import java.util.ArrayList;
import java.util.List;

/** A list in an accumulator. It is stored whole, like any other field. */
public class ListView<T> {
    private List<T> list = new ArrayList<>();

    public List<T> getList() {
        return list;
    }

    public void setList(List<T> list) {
        this.list = list;
    }

    public Iterable<T> get() {
        return list;
    }

    public void add(T element) {
        list.add(element);
    }

    public void addAll(List<T> elements) {
        list.addAll(elements);
    }

    public boolean remove(T element) {
        return list.remove(element);
    }

    public void clear() {
        list.clear();
    }
}
